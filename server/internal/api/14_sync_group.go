package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// syncGroup handles SyncGroup (key 14), which distributes the group leader's assignment. The logic
// and the version notes are in server/internal/groups/14_sync_group.go.
func (h *groupHandlers) syncGroup(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forwardAndWait(ctx, r)
}
