package web

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// freeMemory is what a request may use without the budget, so that small ones always pass.
	freeMemory = 32 << 10
	// maxMemory bounds one request: the largest body, a decoded copy of it, and its records.
	maxMemory = 2*maxBody + 24<<20
	// memoryWait is how long after its first need a request still waits for memory.
	memoryWait = 20 * time.Second
)

// budget is the memory for bodies. Requests take it in parts, the oldest first. One at a time may go
// beyond it, so that those which hold parts do not wait for each other, and one larger than it passes.
type budget struct {
	mu        sync.Mutex // guards the rest
	free      int64
	overdrawn *claim
	waiting   []*claim // by since
}

// claim is a request's part of a budget.
type claim struct {
	since      time.Time
	held, need int64
	granted    chan struct{}
}

// take reports whether the claim has got n more bytes in time.
func (b *budget) take(ctx context.Context, c *claim, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.overdrawn == c {
		return true
	} else if c.since.IsZero() {
		c.since = time.Now()
	}
	c.need, c.granted, b.waiting = n, make(chan struct{}), append(b.waiting, c)
	slices.SortStableFunc(b.waiting, func(x, y *claim) int { return x.since.Compare(y.since) })
	if b.grant(); c.need == 0 {
		return true
	}
	b.mu.Unlock()
	select {
	case <-c.granted:
	case <-ctx.Done():
	case <-time.After(memoryWait - time.Since(c.since)):
	}
	b.mu.Lock()
	b.waiting = slices.DeleteFunc(b.waiting, func(other *claim) bool { return other == c })
	return c.need == 0
}

// grant lets small requests pass a large one, which waits only for its turn to go beyond the budget.
func (b *budget) grant() {
	b.waiting = slices.DeleteFunc(b.waiting, func(c *claim) bool {
		switch {
		case c.need <= b.free:
			b.free, c.held = b.free-c.need, c.held+c.need
		case b.overdrawn == nil:
			b.overdrawn = c
		default:
			return false
		}
		c.need = 0
		close(c.granted)
		return true
	})
}

func (b *budget) release(c *claim) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.free += c.held; b.overdrawn == c {
		b.overdrawn = nil
	}
	b.grant()
}

func (b *budget) hasWaiting() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting) > 0
}

// Reserve counts n more bytes until the response is written. It waits while other requests hold them.
func (c *Call) Reserve(n int) error {
	c.used += int64(n)
	// A request takes at once what its records usually need. Otherwise a crowd would share the budget
	// in parts that are enough for none of them.
	const usualGrowth = 6
	total := max(c.used, min(usualGrowth*c.R.ContentLength, maxMemory/2))
	switch {
	case c.used-c.reserved <= freeMemory:
		return nil
	case c.used > maxMemory:
		return Errorf(http.StatusRequestEntityTooLarge, "there are too many records and headers for one request").WithHint(splitHint)
	case !c.Server.memory.take(c.R.Context(), &c.claim, total-c.reserved):
		return Errorf(http.StatusServiceUnavailable, "other requests have held the memory for bodies for %v", memoryWait).
			WithHint("try again, with fewer requests at a time, or give the broker more memory (--memory, millrace.request.memory.bytes)")
	}
	c.reserved = total
	return nil
}
