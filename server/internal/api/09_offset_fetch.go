package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetFetch handles OffsetFetch (key 9), which returns committed offsets. The logic and the
// version notes are in server/internal/groups/09_offset_fetch.go.
func (h *groupHandlers) offsetFetch(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forward(ctx, r)
}
