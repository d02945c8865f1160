package cleanup

import (
	"context"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// Readers keeps a retention that nobody has chosen from removing what a known reader has yet to finish.
type Readers interface {
	// Limits returns for each expiry the offset up to which its records may go, which is at most its End.
	// It leaves out those of which it cannot tell, and nothing of them may go. Each call names all
	// partitions that have such records.
	Limits(ctx context.Context, now time.Time, expiries []Expiry) map[transport.GroupID]segment.Offset
}

// Expiry describes the expired records or tombstones of a partition whose policy has a ReaderWait.
type Expiry struct {
	ID transport.GroupID
	// Start is the first offset that is kept today, and End the first that has not expired.
	Start, End segment.Offset
	// Deadline is when the oldest of these records go, whoever needs them.
	Deadline time.Time
}

// ExpiryOf returns what has expired in a log, or false if nothing has.
func ExpiryOf(id transport.GroupID, l *log.Log, policy policies.Topic, now time.Time) (_ Expiry, found bool) {
	e := Expiry{ID: id, Start: l.StartOffset()}
	e.End, _ = l.Expired(policy.Retention, now, l.LastIndex())
	if e.End <= e.Start {
		return Expiry{}, false
	}

	for _, oldest := range l.SegmentAges(now) {
		if oldest.End > e.Start {
			e.Deadline = now.Add(policy.ReaderWait - oldest.Age)
			break
		}
	}
	return e, true
}

// trim is what one check of retention is to do in a partition.
type trim struct {
	replica *replica.Replica
	policy  policies.Topic
	// needed is the first offset that the archive or a reader still needs.
	needed segment.Offset
}

// expiriesOf returns the expired records about which the readers must be asked. Where a volume has
// no room for them, it lets the trim pass all readers instead.
func (r *Retention) expiriesOf(trims []trim, now time.Time) (expiries []Expiry) {
	for i := range trims {
		t := &trims[i]

		// The archive keeps the records of a tiered partition for its readers.
		waits := t.policy.Delete && t.policy.ReaderWait > 0 && t.policy.Local == nil
		if !waits {
			continue
		}

		e, found := ExpiryOf(t.replica.ID(), t.replica.Log(), t.policy, now)
		switch {
		case !found:
		case r.hasRoomToWait(t.replica):
			expiries = append(expiries, e)
		default:
			t.needed = e.End
		}
	}
	return expiries
}

// hasRoomToWait reports whether all replicas of a partition can keep what has expired for its readers.
func (r *Retention) hasRoomToWait(p *replica.Replica) bool {
	return r.config.HasRoomToWait(p.Assignment()) && !p.AnyMemberLow()
}

// askReaders lets each trim go as far as the readers of its partition have come.
func (r *Retention) askReaders(ctx context.Context, trims []trim, expiries []Expiry, now time.Time) {
	if r.config.Readers == nil {
		return
	}

	limits := r.config.Readers.Limits(ctx, now, expiries)
	for i, t := range trims {
		if limit, known := limits[t.replica.ID()]; known {
			trims[i].needed = limit
		}
	}
}
