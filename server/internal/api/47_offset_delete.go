package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetDelete handles OffsetDelete (key 47), which deletes committed offsets of a group. The logic
// and the version notes are in server/internal/groups/47_offset_delete.go.
func (h *groupHandlers) offsetDelete(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forward(ctx, r)
}
