package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// heartbeat handles Heartbeat (key 12), which keeps a member's session alive. The logic and the
// version notes are in server/internal/groups/12_heartbeat.go.
func (h *groupHandlers) heartbeat(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forward(ctx, r)
}
