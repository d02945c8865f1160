package resources

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// CreateQueue asks for a share group without offsets. It changes nothing in one that exists.
func CreateQueue(ctx context.Context, coordinator kmsg.Requestor, name string) (*kmsg.AlterShareGroupOffsetsResponse, error) {
	request := kmsg.AlterShareGroupOffsetsRequest{GroupID: name}
	request.UnknownTags.Set(tags.OwnQueue, []byte{1})
	return request.RequestWith(ctx, coordinator)
}

// QueueOffsets asks for the start offsets of a share group.
func QueueOffsets(ctx context.Context, coordinator kmsg.Requestor, name string) (*kmsg.DescribeShareGroupOffsetsResponseGroup, error) {
	request := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: name}}}
	response, err := request.RequestWith(ctx, coordinator)
	if err != nil {
		return nil, err
	}
	if len(response.Groups) != 1 {
		return nil, ErrIncomplete
	}
	return &response.Groups[0], nil
}
