package webhook

import (
	"math/rand/v2"
	"sync"
	"time"
)

// backoff bounds the waits between a record's attempts, and the pauses in an outage.
type backoff struct{ first, longest time.Duration }

var defaultBackoff = backoff{first: 100 * time.Millisecond, longest: 30 * time.Second}

// pause holds back all requests of a copy while the endpoint or the registry is unavailable. Once it is
// over, the workers try again, and the first that fails begins the next.
type pause struct {
	mu    sync.Mutex
	began time.Time
	until time.Time
	step  time.Duration // the last pause before its jitter; 0 after a delivery
}

// left returns how long requests must still wait, or 0.
func (p *pause) left(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.until.Sub(now), 0)
}

// extend pauses for a request that was sent and has found the other side unavailable. retryAfter may be 0.
func (p *pause) extend(sent, now time.Time, retryAfter time.Duration, b backoff) {
	p.mu.Lock()
	defer p.mu.Unlock()

	wait := retryAfter
	if sent.After(p.began) {
		// The requests that were under way when a pause began do not double it again.
		p.began = now
		p.step = min(max(2*p.step, b.first), b.longest)
		if wait == 0 {
			wait = p.step - rand.N(p.step/2)
		}
	}

	if until := now.Add(wait); until.After(p.until) {
		p.until = until
	}
}

// noteDelivery makes the next pause short again. One that has begun goes on, since the endpoint may have
// asked for it after it took this record.
func (p *pause) noteDelivery() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.step = 0
}
