package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetCommit handles OffsetCommit (key 8), which stores committed offsets of a group, or of a
// consumer outside any group. The logic and the version notes are in
// server/groups/08_offset_commit.go.
func (h *groupHandlers) offsetCommit(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forward(ctx, r)
}
