package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/auth/acl"
)

// describeGroups handles DescribeGroups (key 15), which returns the state and members of groups.
// The logic and the version notes are in server/internal/groups/15_describe_groups.go.
func (h *groupHandlers) describeGroups(ctx context.Context, r *request) (kmsg.Response, error) {
	resp, err := h.forward(ctx, r)
	if described, ok := resp.(*kmsg.DescribeGroupsResponse); ok && r.Body.(*kmsg.DescribeGroupsRequest).IncludeAuthorizedOperations {
		for i := range described.Groups {
			if g := &described.Groups[i]; g.ErrorCode == 0 {
				g.AuthorizedOperations = r.client.caller.Operations(acl.Group, g.Group)
			}
		}
	}
	return resp, err
}
