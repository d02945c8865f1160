package routing

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/replication"
)

// Append proposes a batch that the broker itself has built, and waits until it is committed. After
// an error the batch may be in the log too.
func Append(ctx context.Context, p Partition, frame []byte, guard replication.Guard) error {
	proposal := p.Propose(ctx, frame, guard)
	select {
	case <-proposal.Done():
		_, err := proposal.Result()
		return err
	case <-ctx.Done():
		return fmt.Errorf("no majority of the partition's replicas responds: %w", ctx.Err())
	}
}
