package ops

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FindCoordinator asks once which broker coordinates a group. The error is the transport's; the
// caller checks the ErrorCode of the result, and decides whether to ask again.
func FindCoordinator(ctx context.Context, t Transport, group string) (kmsg.FindCoordinatorResponseCoordinator, error) {
	response, _, err := t.Request(ctx, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}})
	if err != nil {
		return kmsg.FindCoordinatorResponseCoordinator{}, err
	}
	r := response.(*kmsg.FindCoordinatorResponse)
	if len(r.Coordinators) > 0 { // from version 4 on
		return r.Coordinators[0], nil
	}
	return kmsg.FindCoordinatorResponseCoordinator{Key: group, NodeID: r.NodeID, Host: r.Host, Port: r.Port,
		ErrorCode: r.ErrorCode, ErrorMessage: r.ErrorMessage}, nil
}
