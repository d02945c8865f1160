package archiver

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

// throttle limits a rate of bytes. It charges after the fact, so a transfer of any size can pass.
type throttle struct {
	mu    sync.Mutex
	last  time.Time
	bytes float64 // what exceeds the rate
}

// take waits until earlier bytes are within the rate, and reports whether ctx goes on.
func (t *throttle) take(ctx context.Context, bytes, rate int64) bool {
	for ctx.Err() == nil && rate < math.MaxInt64 {
		wait := t.charge(bytes, rate)
		if wait == 0 {
			break
		}
		await(ctx, nil, wait)
	}
	return ctx.Err() == nil
}

// charge counts the bytes and returns 0, or returns how long earlier bytes still exceed the rate.
func (t *throttle) charge(bytes, rate int64) (wait time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()

	excess := t.excessLocked(rate)
	if excess > 0 {
		seconds := excess / float64(rate)
		return time.Duration(seconds*float64(time.Second)) + 1 // rounded up
	}

	t.bytes = float64(bytes)
	t.last = time.Now()
	return 0
}

// add counts bytes that have passed without waiting.
func (t *throttle) add(bytes, rate int64) {
	if rate == unthrottled {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	t.bytes = t.excessLocked(rate) + float64(bytes)
	t.last = time.Now()
}

// excessLocked returns how many of the counted bytes still exceed the rate.
func (t *throttle) excessLocked(rate int64) float64 {
	allowed := time.Since(t.last).Seconds() * float64(rate)
	return max(t.bytes-allowed, 0)
}

// uploadThrottle limits a broker's uploads. A deletion waits for the records of a fenced topic, so
// those wait only for each other, and the other topics make up for them.
type uploadThrottle struct {
	all    throttle
	fenced throttle
}

// take is throttle.take for the records of a topic.
func (u *uploadThrottle) take(ctx context.Context, topic *metadata.Topic, bytes, rate int64) bool {
	if !topic.Fenced() {
		return u.all.take(ctx, bytes, rate)
	}

	if !u.fenced.take(ctx, bytes, rate) {
		return false
	}
	u.all.add(bytes, rate)
	return true
}
