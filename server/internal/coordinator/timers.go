package coordinator

import (
	"container/heap"
	"sync"
	"time"
)

// Timer is a pending call of Shard.AfterFunc.
type Timer struct {
	timers  *timers
	at      time.Time
	fire    func()
	index   int  // position in the heap, -1 once removed; guarded by timers.mu
	stopped bool // guarded by the shard's lock
}

// AfterFunc calls f after d, with the shard's lock held, unless the timer is stopped or the machine
// drops its state first. All timers of a Runtime share one goroutine, so f must be quick.
func (s *Shard) AfterFunc(d time.Duration, f func()) *Timer {
	t, drops := &Timer{}, s.drops
	t.fire = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !t.stopped && s.drops == drops && s.status != closed {
			f()
		}
	}
	s.timers.start(t, d)
	return t
}

// Deadline returns the time at which the timer is due.
func (t *Timer) Deadline() time.Time { return t.at }

// Stop cancels the call, even if it is due and already waits for the shard's lock, which the caller
// must hold. A nil timer is allowed.
func (t *Timer) Stop() {
	if t != nil {
		t.stopped = true
		t.timers.remove(t)
	}
}

// timers runs all deadlines of a Runtime on one goroutine over one heap, so that a hundred thousand
// sessions cost neither goroutines nor Go timers. Its lock is taken after a shard's, and is not
// held while a timer fires.
type timers struct {
	now  func() time.Time
	wake chan struct{} // capacity 1: the earliest deadline changed
	stop chan struct{}
	done chan struct{}

	mu    sync.Mutex
	queue timerHeap
}

func newTimers(now func() time.Time) *timers {
	t := &timers{now: now, wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	go t.run()
	return t
}

// start schedules x.fire to run once, after d, on the timers' goroutine.
func (t *timers) start(x *Timer, d time.Duration) {
	x.timers, x.at = t, t.now().Add(d)
	t.mu.Lock()
	heap.Push(&t.queue, x)
	first := x.index == 0
	t.mu.Unlock()
	if first {
		select {
		case t.wake <- struct{}{}:
		default:
		}
	}
}

// remove takes a timer out of the heap, if it is still there.
func (t *timers) remove(x *Timer) {
	t.mu.Lock()
	if x.index >= 0 {
		heap.Remove(&t.queue, x.index)
	}
	t.mu.Unlock()
}

// close stops the goroutine and waits for a running callback.
func (t *timers) close() {
	close(t.stop)
	<-t.done
}

func (t *timers) run() {
	defer close(t.done)
	clock := time.NewTimer(time.Hour)
	defer clock.Stop()
	for {
		clock.Reset(t.fireDue())
		select {
		case <-clock.C:
		case <-t.wake:
		case <-t.stop:
			return
		}
	}
}

// fireDue fires the timers that are due and returns the time to the next deadline.
func (t *timers) fireDue() time.Duration {
	for {
		t.mu.Lock()
		if len(t.queue) == 0 {
			t.mu.Unlock()
			return time.Hour
		}
		x := t.queue[0]
		if wait := x.at.Sub(t.now()); wait > 0 {
			t.mu.Unlock()
			return wait
		}
		heap.Pop(&t.queue)
		t.mu.Unlock()
		x.fire()
	}
}

// timerHeap orders timers by deadline (container/heap).
type timerHeap []*Timer

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *timerHeap) Push(x any) {
	t := x.(*Timer)
	t.index = len(*h)
	*h = append(*h, t)
}

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	t.index = -1
	return t
}
