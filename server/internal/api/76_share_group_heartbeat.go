package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

// shareGroupHeartbeat handles key 76. A worker joins, learns its partitions, and leaves.
func (h shareHandlers) shareGroupHeartbeat(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.Heartbeat(ctx, r.Body.(*kmsg.ShareGroupHeartbeatRequest), sharegroup.Client{ID: r.ClientID, Host: "/" + r.client.Host(), Connection: r.client.number}), nil
}
