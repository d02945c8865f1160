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

// Confirm returns nil if what was read before the call may be sent. For a linearizable read a majority
// must confirm the leadership now. For a stale one it is enough that it has within tags.MaxStaleness.
func (l Leader) Confirm(ctx context.Context, stale bool) *apierror.Error {
	now := time.Now()
	last := l.confirmed.Load()
	if stale && last != nil && last.servesStaleRead(l.Term, now) {
		return nil
	}

	if failure := routing.Confirm(ctx, l.Replica, l.Term); failure != nil {
		return failure
	}

	// This may replace a later one of a concurrent call, which only makes a stale read ask sooner.
	l.confirmed.Store(&confirmation{term: l.Term, asked: now})
	return nil
}
