package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// leaveGroup handles LeaveGroup (key 13), which removes members from their group. The logic and the
// version notes are in server/internal/groups/13_leave_group.go.
func (h *groupHandlers) leaveGroup(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forward(ctx, r)
}
