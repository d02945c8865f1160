package cleanup

import (
	"context"
	"maps"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// checkTombstones finds out which of the expired tombstones on this node no reader needs. Each replica
// compacts by itself, so followers ask too.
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

	if c.TombstoneReaders != nil {
		maps.Copy(finished, c.TombstoneReaders.Limits(ctx, now, expiries))
	}
	r.finished.Store(&finished)
}

// Finished returns the offset below which no reader needed a partition's tombstones at the last check.
func (r *Retention) Finished(id transport.GroupID) segment.Offset {
	finished := r.finished.Load()
	if finished == nil {
		return 0
	}
	return (*finished)[id]
}
