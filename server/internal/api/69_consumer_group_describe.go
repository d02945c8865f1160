package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/auth/acl"
)

// consumerGroupDescribe handles ConsumerGroupDescribe (key 69), which returns the state and members
// of consumer groups. The logic and the version notes are in
// server/internal/groups/69_consumer_group_describe.go.
func (h *groupHandlers) consumerGroupDescribe(ctx context.Context, r *request) (kmsg.Response, error) {
	resp, err := h.forward(ctx, r)
	if described, ok := resp.(*kmsg.ConsumerGroupDescribeResponse); ok && r.Body.(*kmsg.ConsumerGroupDescribeRequest).IncludeAuthorizedOperations {
		for i := range described.Groups {
			if g := &described.Groups[i]; g.ErrorCode == 0 {
				g.AuthorizedOperations = r.client.caller.Operations(acl.Group, g.Group)
			}
		}
	}
	return resp, err
}
