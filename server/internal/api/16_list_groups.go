package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// listGroups handles ListGroups (key 16), which lists the groups that this broker coordinates. The
// logic and the version notes are in server/internal/groups/16_list_groups.go.
func (h *groupHandlers) listGroups(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forward(ctx, r)
}
