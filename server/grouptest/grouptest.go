// Package grouptest runs a broker's group coordinator without the broker. It is for the simulator, which
// lies outside of server.
package grouptest

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/groups"
)

// Coordinator keeps groups in a host's replicas of __consumer_offsets. The caller calls Lead and Resign as
// their roles change.
type Coordinator struct{ *groups.Coordinator }

// New returns a coordinator that waits at most appendTimeout for a write.
func New(host *replication.Host, logger *slog.Logger, appendTimeout time.Duration) Coordinator {
	cfg := groups.HostConfig(host)
	cfg.Logger = logger
	cfg.AppendTimeout = appendTimeout
	return Coordinator{groups.New(cfg)}
}

// Handle answers the request of a client that has no name.
func (c Coordinator) Handle(ctx context.Context, request kmsg.Request) kmsg.Response {
	return c.Coordinator.Handle(ctx, request, groups.ClientInfo{})
}
