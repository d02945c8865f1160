package cleanup

import (
	"context"
	"time"

	"github.com/millrace/millrace/log"
)

// What the tests of whole nodes need of this package.

const (
	DefaultCleanerRate     = defaultCleanerRate
	DefaultCleanerInterval = defaultCleanerInterval
)

var ErrServesSnapshot = errServesSnapshot

// Clock reads the wall clock and the monotonic clock.
type Clock = func() (time.Time, time.Duration)

// WithClock returns another retention of the same node, which does not run.
func (r *Retention) WithClock(clock Clock, accepted time.Time) *Retention {
	other := NewRetention(r.config)
	other.clock = newClockWatch(clock, accepted)
	return other
}

func (r *Retention) Check(ctx context.Context) { r.check(ctx) }

// WithClock returns another cleaner of the same node, which does not run; nil is the machine's.
func (c *Cleaner) WithClock(clock Clock) *Cleaner {
	other := NewCleaner(c.config)
	if clock != nil {
		other.clock = newClockWatch(clock, time.Time{})
	}
	return other
}

func (c *Cleaner) ProposeHorizons(ctx context.Context) { c.each(ctx, c.proposeHorizon) }

func (c *Cleaner) Pace(ctx context.Context, l *log.Log, bytes int) error {
	return c.pace(ctx, l, bytes)
}
