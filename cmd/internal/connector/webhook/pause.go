package webhook

import (
	"math/rand/v2"
	"time"
)

// timing has the durations of retries. Tests shorten them.
type timing struct {
	// first and longest bound a backoff.
	first, longest time.Duration
	// window is the least time from a record's first attempt to its last.
	window time.Duration
	// jitter returns a random duration below its argument.
	jitter func(time.Duration) time.Duration
}

var defaultTiming = timing{first: 100 * time.Millisecond, longest: 30 * time.Second, window: 10 * time.Second, jitter: rand.N[time.Duration]}

// backoff returns the wait after so many failures. It doubles with each, and is shortened at random by up to half.
func (t timing) backoff(failures int) time.Duration {
	wait := t.first
	for ; failures > 1 && wait < t.longest; failures-- {
		wait = min(2*wait, t.longest)
	}
	return wait - t.jitter(wait/2)
}

// spacing returns the time between the first requests after a pause for a rate limit.
func (t timing) spacing() time.Duration { return t.first / 4 }

// recheck returns how often a rate-limited record asks whether it may cut its backoff short.
func (t timing) recheck() time.Duration { return 5 * t.first }

// turn returns for how long rate-limited records may hold back the others without a delivery.
func (t timing) turn() time.Duration { return t.window / 2 }

// contention returns for how long turns follow each other without a delivery. After that it is an outage.
func (t timing) contention() time.Duration { return 6 * t.window }

// suspension returns for how long there are no turns, once they have proved useless.
func (t timing) suspension() time.Duration { return 12 * t.window }

// pause holds back requests. Once it is over, the workers try again, and the first that fails begins the next.
type pause struct {
	began    time.Time
	until    time.Time
	failures int // the pauses since the last delivery
}

// left returns how long requests must still wait, or 0.
func (p *pause) left(now time.Time) time.Duration { return max(p.until.Sub(now), 0) }

func (p *pause) extendTo(until time.Time) {
	if until.After(p.until) {
		p.until = until
	}
}

// backOff begins the next pause, for a request that has failed.
func (p *pause) backOff(sent, now time.Time, t timing) {
	if !sent.After(p.began) {
		// The request was under way when the last pause began.
		return
	}

	p.began = now
	p.failures++
	p.extendTo(now.Add(t.backoff(p.failures)))
}

// resetBackoff makes the next pause short again. One that has begun goes on.
func (p *pause) resetBackoff() { p.failures = 0 }
