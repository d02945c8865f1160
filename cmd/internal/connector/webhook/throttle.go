package webhook

import (
	"context"
	"sync"
	"time"
)

// throttle allows fewer open requests while they time out. A receiver goes on with a request that has timed
// out, so one that is merely slow would never catch up if each were replaced at once.
type throttle struct {
	slots chan struct{} // has an element for each open request, and for each that is withheld

	mu         sync.Mutex
	limit      int
	withheld   int
	deliveries int // since the limit last changed
	halvedAt   time.Time
}

func newThrottle(concurrency int) *throttle {
	return &throttle{slots: make(chan struct{}, concurrency), limit: concurrency}
}

// acquire waits until a request may be sent. Unless it fails, the caller calls release.
func (t *throttle) acquire(ctx context.Context) error {
	select {
	case t.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t *throttle) release() {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.limit+t.withheld < cap(t.slots) {
		t.withheld++
		return
	}
	<-t.slots
}

// halve lowers the limit, once for all requests that were open together.
func (t *throttle) halve(sent, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if sent.After(t.halvedAt) {
		t.halvedAt = now
		t.limit = max(t.limit/2, 1)
		t.deliveries = 0
	}
}

// noteDelivery raises the limit by one for as many deliveries as it allows.
func (t *throttle) noteDelivery() {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.deliveries++
	if t.limit == cap(t.slots) || t.deliveries < t.limit {
		return
	}

	t.limit++
	t.deliveries = 0
	if t.limit+t.withheld > cap(t.slots) {
		t.withheld--
		<-t.slots
	}
}
