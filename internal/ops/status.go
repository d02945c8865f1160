package ops

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// Status asks one broker for its status, which is nil from Kafka. The
// response lists the fenced brokers too. It also comes with a *kerr.Error, for its ErrorMessage.
func Status(ctx context.Context, broker kmsg.Requestor) (*tags.BrokerStatus, *kmsg.DescribeClusterResponse, error) {
	response, err := describeCluster(ctx, broker, tags.Status)
	if err != nil {
		return nil, response, err
	}
	var status tags.BrokerStatus
	if json.Unmarshal(tags.Get(&response.UnknownTags, tags.Status), &status) != nil {
		return nil, response, nil // another product may mean something else by the tag
	}
	return &status, response, nil
}

// Clock reads the wall clock of a broker that has a status.
func Clock(ctx context.Context, broker kmsg.Requestor) (time.Time, error) {
	response, err := describeCluster(ctx, broker, tags.Clock)
	if err != nil {
		return time.Time{}, err
	}
	return time.Parse(time.RFC3339Nano, string(tags.Get(&response.UnknownTags, tags.Clock)))
}

// Events asks one broker for the cluster's events.
func Events(ctx context.Context, broker kmsg.Requestor) ([]tags.Event, error) {
	response, err := describeCluster(ctx, broker, tags.Events)
	if err != nil {
		return nil, err
	}

	var events []tags.Event
	if json.Unmarshal(tags.Get(&response.UnknownTags, tags.Events), &events) != nil {
		return nil, errors.New("this cluster records no events, as only Millrace does")
	}
	return events, nil
}

func describeCluster(ctx context.Context, broker kmsg.Requestor, tag uint32) (*kmsg.DescribeClusterResponse, error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	request.UnknownTags.Set(tag, nil)
	MarkOptional(ctx, &request.UnknownTags)
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	return response, kerr.ErrorForCode(response.ErrorCode)
}
