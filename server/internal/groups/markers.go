package groups

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// markerSize bounds the bytes of a marker's batch.
const markerSize = 160

// WriteMarker ends a transaction in a partition of __consumer_offsets, and returns once its offsets
// are visible or discarded. Every marker for that topic must be written this way: one that is
// proposed to the log directly takes effect only at the next load.
//
// The errors are those of a proposal, such as a *replication.VoidError for a marker that does not
// pass its guard. While the partition is not loaded, the error is replication.ErrNotLeader.
func (c *Coordinator) WriteMarker(ctx context.Context, partition int32, m segment.Marker, guard log.TxnGuard) error {
	if _, ok := c.cfg.Store.(coordinator.TransactionStore); !ok {
		return fmt.Errorf("groups: write a marker to a Store without transactions: %w", errors.ErrUnsupported)
	}
	s, code := c.runtime.LockPartition(partition)
	if code != codeNone {
		return replication.ErrNotLeader
	}
	reply := make(chan error, 1)
	// A full queue takes markers too: they are small, and free what their transactions hold.
	s.Enqueue(&coordinator.Write{
		Size:        markerSize,
		Transaction: &coordinator.Transaction{ProducerID: m.ProducerID, Epoch: m.Epoch, Marker: &m, Guard: guard},
		Done: func(err error) {
			if err == nil {
				s.endTransaction(m.ProducerID, m.Commit)
			}
			reply <- err
		},
	})
	s.Unlock()
	select {
	case err := <-reply:
		return markerError(err)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", replication.ErrUnknownOutcome, context.Cause(ctx))
	}
}

// markerError converts the error of a marker's write to that of a proposal. A write also fails for
// the fault of an earlier one, whose cause must not pass for the marker's own.
func markerError(err error) error {
	var void *replication.VoidError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, coordinator.ErrNotCoordinator):
		return replication.ErrNotLeader
	case errors.As(err, &void):
		return void
	case errors.Is(err, coordinator.ErrRejected):
		return err
	default:
		return fmt.Errorf("%w: %v", replication.ErrUnknownOutcome, err)
	}
}

// endTransaction applies a marker that is durable. Offsets that its producer queued behind it
// belong to another transaction.
func (s *shard) endTransaction(producer int64, commit bool) {
	for p := range s.pending.byProducer[producer] {
		s.groups[p.group].endPending(p, commit)
	}
}

// endPending removes a pending offset, and makes it visible if it is committed and wins.
func (g *group) endPending(p *pendingOffset, commit bool) {
	before := g.counted(p.target)
	if g.s.pending.end(p, commit) {
		g.offsets[p.target] = p.offsetEntry
	}
	g.countOffsets(g.counted(p.target) - before)
}
