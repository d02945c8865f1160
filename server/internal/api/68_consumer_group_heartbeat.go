package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerGroupHeartbeat handles ConsumerGroupHeartbeat (key 68), with which a member of a consumer
// group joins, learns its partitions and leaves. The version notes are in
// server/internal/groups/68_consumer_group_heartbeat.go, and the logic is in server/internal/consumergroup.
func (h *groupHandlers) consumerGroupHeartbeat(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.forward(ctx, r)
}
