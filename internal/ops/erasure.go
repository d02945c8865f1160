package ops

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// ErrNoErasures says that a broker has ignored a call about erasures.
var ErrNoErasures = errors.New("the broker does not know erasures")

// CallErasure sends a call about erasures to one broker, once. The answer may hold a failure.
func CallErasure(ctx context.Context, cluster Transport, broker int32, call tags.ErasureRequest) (answer tags.ErasureResponse, _ error) {
	text, _ := json.Marshal(call) // Numbers and bytes cannot fail.
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.UnknownTags.Set(tags.Erasure, text)

	response, err := cluster.RequestBroker(ctx, broker, request)
	if err != nil {
		return answer, err
	}

	fields := &response.(*kmsg.IncrementalAlterConfigsResponse).UnknownTags
	if json.Unmarshal(tags.Get(fields, tags.Erasure), &answer) != nil {
		return answer, ErrNoErasures
	}
	return answer, nil
}

// ReadOrders returns all the whole orders that a call asks for, oldest first. Any broker has them all. It sends each
// request once, and returns [ErrNoErasures] for a cluster that cannot have orders.
func ReadOrders(ctx context.Context, cluster Transport, broker int32, asked tags.ErasureRead) (orders []tags.ErasureOrder, _ error) {
	for {
		answer, err := CallErasure(ctx, cluster, broker, tags.ErasureRequest{Read: &asked})
		switch {
		case err != nil:
			return nil, err
		case answer.Code != 0:
			return nil, fmt.Errorf("%s: %w", answer.Message, kerr.ErrorForCode(answer.Code))
		case answer.Page == nil:
			return nil, ErrOmitted
		}

		orders = append(orders, answer.Page.Orders...)
		if !answer.Page.HasMore || len(answer.Page.Orders) == 0 {
			return orders, nil
		}
		asked.After = orders[len(orders)-1].ID
	}
}
