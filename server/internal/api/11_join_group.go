package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// joinGroup handles JoinGroup (key 11), which adds a member to its group and waits for the
// rebalance. The logic and the version notes are in server/internal/groups/11_join_group.go.
func (h *groupHandlers) joinGroup(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forwardAndWait(ctx, r)
}
