package balancer

import (
	"context"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
)

// What the tests of whole nodes need of this package.

func (r *Rebalancer) LogSize(ctx context.Context, group transport.GroupID, fallback int64) int64 {
	sizes := logSizes{config: r.config}
	sizes.expire(time.Now())
	if size, known := sizes.lookup(ctx, group); known {
		return size
	}
	return fallback
}
