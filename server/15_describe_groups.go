package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// handleDescribeGroups shows state and members of groups (key 15). The coordinator's
// state machine, and the version notes, are in server/groups/15_describe_groups.go.
func handleDescribeGroups(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	resp, err := n.groups.handle(ctx, r)
	if described, ok := resp.(*kmsg.DescribeGroupsResponse); ok && r.Body.(*kmsg.DescribeGroupsRequest).IncludeAuthorizedOperations {
		for i := range described.Groups {
			if g := &described.Groups[i]; g.ErrorCode == 0 {
				g.AuthorizedOperations = groupOperations
			}
		}
	}
	return resp, err
}
