package admission

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"time"
)

// budget is an amount of memory, in bytes, that connections reserve and wait for. A waiting
// connection neither reads nor responds, so TCP applies backpressure to its client.
//
// FIFO order is right as long as every holder finishes. But behind thousands of connections that
// will each stall until they are evicted, a good client would wait for an hour. So a budget that
// has reason to doubt its queue turns LIFO: it serves the newest waiter first, and keeps its last
// quarter from the queue, for small reservations. Those do not wait at all.
type budget struct {
	size       int64 // constant
	alwaysLIFO bool  // constant; if false, the budget is LIFO for MaxWait after an eviction

	mu      sync.Mutex // guards the rest; a leaf
	used    int64      // may exceed size; see grow and charge
	evicted time.Time  // when a holder was last told to give way
	waiting list.List  // of *waiter that hold nothing; the newest is at the back
	growing list.List  // of *waiter that hold something already
}

// waiter is a reservation of n bytes in a queue.
type waiter struct {
	n       int64
	rank    int64 // see acquire
	since   time.Time
	granted chan struct{} // closed, under budget.mu, when the bytes are the waiter's
}

// giveUpFunc is called every StallCheck during a wait, and ends it by returning an error.
type giveUpFunc func(lifo bool, waited time.Duration) error

// portion returns what n bytes count as. A message that is too large for the budget must be served
// too: it counts as so much that small ones fit beside it, but no second one of its kind.
func (b *budget) portion(n int64) int64 { return min(n, b.size/8*5) }

// hasSpareLocked reports whether n more bytes leave the last quarter free.
func (b *budget) hasSpareLocked(n int64) bool { return b.used+n <= b.size/4*3 }

func (b *budget) lifoLocked() bool { return b.alwaysLIFO || b.evictedRecentlyLocked() }

func (b *budget) evictedRecentlyLocked() bool {
	return !b.evicted.IsZero() && time.Since(b.evicted) < MaxWait
}

// evictedRecently reports whether stalled clients are known to have held this memory.
func (b *budget) evictedRecently() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.evictedRecentlyLocked()
}

// evictedSince reports whether a holder was evicted after t.
func (b *budget) evictedSince(t time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.evicted.After(t)
}

// admitLocked reserves n bytes for a new arrival, if it need not queue.
func (b *budget) admitLocked(n int64) bool {
	ok := b.waiting.Len() == 0 && b.used+n <= b.size
	if b.lifoLocked() {
		// At most a quarter of what is free, so that a crowd of one size leaves room for smaller
		// ones.
		ok = b.hasSpareLocked(n) || 4*n <= b.size-b.used
	}
	if ok {
		b.used += n
	}
	return ok
}

// tryAcquire is acquire without blocking.
func (b *budget) tryAcquire(n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.admitLocked(n)
}

// tryAcquireSpare reserves n bytes that the caller can do without, if there is plenty.
func (b *budget) tryAcquireSpare(n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting.Len() > 0 || !b.hasSpareLocked(n) {
		return false
	}
	b.used += n
	return true
}

// acquire reserves n bytes, which must not exceed a portion, blocking if needed. In LIFO order the
// waiter with the highest rank counts as the newest.
func (b *budget) acquire(ctx context.Context, n, rank int64, giveUp giveUpFunc) error {
	b.mu.Lock()
	if b.admitLocked(n) {
		b.mu.Unlock()
		return nil
	}
	return b.waitAndUnlock(ctx, &b.waiting, n, rank, giveUp)
}

// grow is acquire for a holder that reserved too little and cannot release it. Such holders could
// deadlock each other, so one of them at a time may overdraw the budget.
func (b *budget) grow(ctx context.Context, n int64, giveUp giveUpFunc) error {
	b.mu.Lock()
	if b.used <= b.size {
		b.used += n
		b.mu.Unlock()
		return nil
	}
	return b.waitAndUnlock(ctx, &b.growing, n, 0, giveUp)
}

// waitAndUnlock joins a queue, unlocks mu and waits. After an error nothing is reserved.
func (b *budget) waitAndUnlock(ctx context.Context, queue *list.List, n, rank int64, giveUp giveUpFunc) (err error) {
	w := &waiter{n: n, rank: rank, since: time.Now(), granted: make(chan struct{})}
	place := queue.PushBack(w)
	if b.lifoLocked() {
		next := place
		for e := place.Prev(); e != nil && e.Value.(*waiter).rank > rank; e = e.Prev() {
			next = e
		}
		queue.MoveBefore(place, next)
	}
	b.mu.Unlock()
	tick := time.NewTicker(StallCheck)
	defer tick.Stop()
	for err == nil {
		select {
		case <-w.granted:
			return nil
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-tick.C:
			b.mu.Lock()
			lifo := b.lifoLocked()
			b.mu.Unlock()
			err = giveUp(lifo, time.Since(w.since))
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-w.granted: // granted at the same moment: pass it on
		b.used -= n
	default:
		queue.Remove(place)
	}
	b.grantLocked()
	return fmt.Errorf("wait for %d bytes of memory: %w", n, err)
}

// charge counts n bytes that are already in use, whether there is room or not.
func (b *budget) charge(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used += n
}

// release returns n bytes.
func (b *budget) release(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	b.grantLocked()
}

// grantLocked serves as many waiters as fit.
func (b *budget) grantLocked() {
	grant := func(queue *list.List, e *list.Element) {
		w := queue.Remove(e).(*waiter)
		b.used += w.n
		close(w.granted)
	}
	for b.growing.Len() > 0 && b.used <= b.size {
		grant(&b.growing, b.growing.Front())
	}
	for b.waiting.Len() > 0 {
		next := b.waiting.Front()
		fits := b.used+next.Value.(*waiter).n <= b.size
		if b.lifoLocked() {
			next = b.waiting.Back()
			fits = b.hasSpareLocked(next.Value.(*waiter).n)
		}
		if !fits {
			return
		}
		grant(&b.waiting, next)
	}
}

// shouldEvict reports whether to close a stalled connection to free its memory. Waiters that the
// LIFO queue has long skipped do not count: they are most likely no better, and giving each of them
// a turn would keep the CPUs busy.
func (b *budget) shouldEvict() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	last := b.waiting.Back()
	wanted := b.growing.Len() > 0 ||
		last != nil && (!b.lifoLocked() || !b.hasSpareLocked(0) || time.Since(last.Value.(*waiter).since) <= 2*StallCheck)
	if wanted {
		b.evicted = time.Now()
	}
	return wanted
}

// inUse returns the bytes that are reserved now.
func (b *budget) inUse() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// contended reports whether any new reservation waits.
func (b *budget) contended() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting.Len() > 0
}
