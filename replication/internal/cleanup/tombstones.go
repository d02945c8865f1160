package cleanup

import (
	"context"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// checkTombstones finds out which of the expired tombstones on this node no reader needs. Each replica
// compacts by itself, so followers ask too. It also releases the deferred orders whose tombstones none needs.
func (r *Retention) checkTombstones(ctx context.Context) {
	c := &r.config
	now, steady := c.Clock.Steady()
	if !steady {
		// No tombstone expires now, and a wrong time would make the readers look abandoned.
		r.finished.Store(nil)
		return
	}

	finished := map[transport.GroupID]segment.Offset{}
	var expiries []Expiry
	for p, topic := range c.Policies.compacted(c.Replicas) {
		waiting, found := p.Log().WaitingTombstones(topic.policy, now)
		switch {
		case !found:
		case r.hasRoomToWait(p):
			expiries = append(expiries, Expiry{ID: p.ID(), Start: waiting.Start, End: waiting.End, Deadline: waiting.Deadline})
		default:
			finished[p.ID()] = waiting.End
		}
	}

	due := r.dueDeferrals(ctx, now)
	for _, d := range due {
		if now.Before(d.deadline) {
			expiries = append(expiries, d.expiries()...)
		}
	}

	var read map[transport.GroupID]segment.Offset
	if c.TombstoneReaders != nil {
		read = c.TombstoneReaders.Limits(ctx, now, mergeExpiries(expiries))
	}

	for id, offset := range read {
		finished[id] = max(finished[id], offset)
	}
	r.finished.Store(&finished)

	for _, d := range due {
		if !d.isNeeded(now, read) {
			r.release(ctx, d)
		}
	}
}

// Finished returns the offset below which no reader needed a partition's tombstones at the last check.
func (r *Retention) Finished(id transport.GroupID) segment.Offset {
	finished := r.finished.Load()
	if finished == nil {
		return 0
	}
	return (*finished)[id]
}
