package probe

import (
	"context"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/erasure"
)

// erasureStep is how long a question about erasures may keep failing. They need the metadata's quorum, and a report
// must not wait long for that.
const erasureStep = 4 * time.Second

// Erasures returns the state of the erasures that the user may see, as far as it is known when ctx ends.
func Erasures(ctx context.Context, c *client.Client) erasure.Overview {
	eraser := erasure.Eraser{Cluster: ops.KgoTransport(c.Kgo()), Timeout: erasureStep}
	return eraser.Overview(ops.Optional(ctx))
}
