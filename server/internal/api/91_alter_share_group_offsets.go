package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// alterShareGroupOffsets handles key 91. The group must have no members.
func (h shareHandlers) alterShareGroupOffsets(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.AlterOffsets(ctx, r.Body.(*kmsg.AlterShareGroupOffsetsRequest)), nil
}
