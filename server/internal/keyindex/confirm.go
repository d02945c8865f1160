package keyindex

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

// confirmation says that no leader of a later term had committed anything at a time.
type confirmation struct {
	term segment.Term
	// asked is from before the heartbeats were sent. Their responses may have taken any time.
	asked time.Time
}

// servesStaleRead reports whether the leader of a term may respond to a stale read without asking again.
func (c confirmation) servesStaleRead(term segment.Term, now time.Time) bool {
	if c.term != term {
		return false
	}

	// The monotonic clock may stand still while a machine is suspended, and the wall clock may be set back.
	monotonicAge := now.Sub(c.asked)
	wallAge := now.Round(0).Sub(c.asked.Round(0))
	return max(monotonicAge, wallAge) < tags.MaxStaleness
}

// servesLinearizableRead reports whether the leader of a term was confirmed after a read had arrived.
func (c confirmation) servesLinearizableRead(term segment.Term, arrived time.Time) bool {
	if c.term != term || arrived.IsZero() {
		return false
	}

	// Equal times do not say which came first.
	return c.asked.After(arrived)
}

// Consistency says which writes a read must see: all that were acknowledged before it arrived, unless it is stale.
type Consistency struct {
	// Stale allows it to miss the writes of the last tags.MaxStaleness.
	Stale bool
	// Arrived is a time at which the broker had the request, or zero if none is known.
	Arrived time.Time
}

// serves reports whether the leader of a term may respond to a read without asking again.
func (c confirmation) serves(read Consistency, term segment.Term, now time.Time) bool {
	if read.Stale {
		return c.servesStaleRead(term, now)
	}
	return c.servesLinearizableRead(term, read.Arrived)
}

// Confirm returns nil if what was read before the call may be sent. For a linearizable read a majority
// must confirm the leadership after the read has arrived. For a stale one it is enough that it has
// within tags.MaxStaleness.
func (l Leader) Confirm(ctx context.Context, read Consistency) *apierror.Error {
	now := time.Now()
	last := l.confirmed.Load()
	if last != nil && last.serves(read, l.Term, now) {
		return nil
	}

	if failure := routing.Confirm(ctx, l.Replica, l.Term); failure != nil {
		return failure
	}

	// This may replace a later one of a concurrent call, which only makes a read ask sooner.
	l.confirmed.Store(&confirmation{term: l.Term, asked: now})
	return nil
}
