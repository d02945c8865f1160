package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeShareGroupOffsets handles key 90. Version 1 adds the lag (KIP-1226).
func (h shareHandlers) describeShareGroupOffsets(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.DescribeOffsets(ctx, r.Body.(*kmsg.DescribeShareGroupOffsetsRequest)), nil
}
