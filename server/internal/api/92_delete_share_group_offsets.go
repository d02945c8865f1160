package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// deleteShareGroupOffsets handles key 92. The group must have no members.
func (h shareHandlers) deleteShareGroupOffsets(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.DeleteOffsets(ctx, r.Body.(*kmsg.DeleteShareGroupOffsetsRequest)), nil
}
