package server

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"time"
)

// budget is an amount of memory, in bytes, that connections take from and wait for. Who
// waits neither reads nor answers meanwhile, so TCP slows its client down.
//
// First come, first served is right as long as all who are served get done. But behind
// thousands that will each stall until they are closed, a good client would wait for an
// hour. So a budget that has reason to doubt its queue is wary: it serves the last to come
// first, and keeps its last quarter from the queue, for those who come with a modest wish.
// They do not wait at all.
type budget struct {
	size  int64
	trial bool // always wary

	mu      sync.Mutex
	used    int64
	ousted  time.Time // when a holder last had to give way
	waiting list.List // of *budgetWait that hold nothing; the back came last
	growing list.List // of *budgetWait that hold something
}

// budgetWait is somebody who waits for n bytes.
type budgetWait struct {
	n       int64
	rank    int64
	since   time.Time
	granted chan struct{}
}

// portion is what n bytes count as. Something too large for the budget must be served too:
// it counts as so much that there is room for small things beside it, and for no second
// of its kind.
func (b *budget) portion(n int64) int64 { return min(n, b.size/8*5) }

// roomyLocked reports whether n bytes more leave the last quarter alone.
func (b *budget) roomyLocked(n int64) bool { return b.used+n <= b.size/4*3 }

func (b *budget) waryLocked() bool { return b.trial || b.oustedLatelyLocked() }

func (b *budget) oustedLatelyLocked() bool {
	return !b.ousted.IsZero() && time.Since(b.ousted) < memoryTimeout
}

// oustedLately reports whether stalled clients are known to have held this memory.
func (b *budget) oustedLately() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.oustedLatelyLocked()
}

// oustedSince reports whether a holder had to give way after a time.
func (b *budget) oustedSince(t time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ousted.After(t)
}

// admitLocked takes n bytes for somebody who has just come, if it need not wait.
func (b *budget) admitLocked(n int64) bool {
	ok := b.waiting.Len() == 0 && b.used+n <= b.size
	if b.waryLocked() {
		// A quarter of what is free: any number of one size leave room for smaller ones.
		ok = b.roomyLocked(n) || 4*n <= b.size-b.used
	}
	if ok {
		b.used += n
	}
	return ok
}

// tryTake is take without waiting.
func (b *budget) tryTake(n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.admitLocked(n)
}

// trySpare takes n bytes that one can do without, if there is plenty.
func (b *budget) trySpare(n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting.Len() > 0 || !b.roomyLocked(n) {
		return false
	}
	b.used += n
	return true
}

// take waits for a portion of n bytes. Every stallCheck it asks giveUp, whose error ends
// the wait. For a wary budget the one of the highest rank has come last.
func (b *budget) take(ctx context.Context, n, rank int64, giveUp func(wary bool, waited time.Duration) error) error {
	b.mu.Lock()
	if b.admitLocked(n) {
		b.mu.Unlock()
		return nil
	}
	return b.waitAndUnlock(ctx, &b.waiting, n, rank, giveUp)
}

// grow is take for somebody who took too little and cannot give it back. Such could wait for
// each other for ever, so one of them at a time may overdraw the budget.
func (b *budget) grow(ctx context.Context, n int64, giveUp func(wary bool, waited time.Duration) error) error {
	b.mu.Lock()
	if b.used <= b.size {
		b.used += n
		b.mu.Unlock()
		return nil
	}
	return b.waitAndUnlock(ctx, &b.growing, n, 0, giveUp)
}

// waitAndUnlock joins a queue. After an error nothing is taken.
func (b *budget) waitAndUnlock(ctx context.Context, queue *list.List, n, rank int64, giveUp func(bool, time.Duration) error) (err error) {
	w := &budgetWait{n: n, rank: rank, since: time.Now(), granted: make(chan struct{})}
	place := queue.PushBack(w)
	if b.waryLocked() {
		next := place
		for e := place.Prev(); e != nil && e.Value.(*budgetWait).rank > rank; e = e.Prev() {
			next = e
		}
		queue.MoveBefore(place, next)
	}
	b.mu.Unlock()
	tick := time.NewTicker(stallCheck)
	defer tick.Stop()
	for err == nil {
		select {
		case <-w.granted:
			return nil
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-tick.C:
			b.mu.Lock()
			wary := b.waryLocked()
			b.mu.Unlock()
			err = giveUp(wary, time.Since(w.since))
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-w.granted: // at the same moment: it goes to the next
		b.used -= n
	default:
		queue.Remove(place)
	}
	b.grantLocked()
	return fmt.Errorf("wait for %d bytes of memory: %w", n, err)
}

// charge counts n bytes that are in use already, whether there is room or not.
func (b *budget) charge(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used += n
}

// give returns n bytes.
func (b *budget) give(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	b.grantLocked()
}

// grantLocked serves those who wait.
func (b *budget) grantLocked() {
	grant := func(queue *list.List, e *list.Element) {
		w := queue.Remove(e).(*budgetWait)
		b.used += w.n
		close(w.granted)
	}
	for b.growing.Len() > 0 && b.used <= b.size {
		grant(&b.growing, b.growing.Front())
	}
	for b.waiting.Len() > 0 {
		next := b.waiting.Front()
		fits := b.used+next.Value.(*budgetWait).n <= b.size
		if b.waryLocked() {
			next = b.waiting.Back()
			fits = b.roomyLocked(next.Value.(*budgetWait).n)
		}
		if !fits {
			return
		}
		grant(&b.waiting, next)
	}
}

// ousts reports whether a holder that makes no progress has to give way. Not to those whom a
// wary budget has passed over for long: most likely they are no better, and it would keep the
// processors busy to give each of them a turn.
func (b *budget) ousts() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	last := b.waiting.Back()
	wanted := b.growing.Len() > 0 ||
		last != nil && (!b.waryLocked() || !b.roomyLocked(0) || time.Since(last.Value.(*budgetWait).since) <= 2*stallCheck)
	if wanted {
		b.ousted = time.Now()
	}
	return wanted
}

// inUse is what is taken at present.
func (b *budget) inUse() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// contended reports whether anybody waits.
func (b *budget) contended() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting.Len() > 0
}
