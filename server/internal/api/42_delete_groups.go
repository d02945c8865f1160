package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// deleteGroups handles DeleteGroups (key 42), which deletes groups without members. The logic and
// the version notes are in server/internal/groups/42_delete_groups.go.
func (h *groupHandlers) deleteGroups(ctx context.Context, r *request) (kmsg.Response, error) {
	defer h.deleted(ctx, r.Body.(*kmsg.DeleteGroupsRequest).Groups)
	return h.forward(ctx, r)
}
