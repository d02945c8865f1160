package syncutil

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// Signal wakes whoever reads from a channel of capacity 1.
func Signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Notifier are channels that are poked without waiting.
type Notifier struct {
	mu  sync.Mutex
	all map[*chan<- struct{}]chan<- struct{}
}

func (w *Notifier) Watch(ch chan<- struct{}) (cancel func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = map[*chan<- struct{}]chan<- struct{}{}
	}
	key := &ch
	w.all[key] = ch
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.all, key)
	}
}

func (w *Notifier) Notify() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, ch := range w.all {
		Signal(ch)
	}
}

// Poll asks at an interval until the answer is yes or ctx ends.
func Poll(ctx context.Context, interval time.Duration, done func() bool) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return nil
}

// Parallel runs do for each item, a few at a time: opening a replica waits for
// the disk more than it computes.
func Parallel[T any](items []T, do func(T) error) []error {
	return ParallelUpTo(4*runtime.GOMAXPROCS(0), items, do)
}

// ParallelUpTo is parallel with so many at a time.
func ParallelUpTo[T any](limit int, items []T, do func(T) error) []error {
	errs := make([]error, len(items))
	slots := make(chan struct{}, limit)
	var wait sync.WaitGroup
	for i, item := range items {
		slots <- struct{}{}
		wait.Go(func() {
			defer func() { <-slots }()
			errs[i] = do(item)
		})
	}
	wait.Wait()
	return errs
}

// Backoff yields pauses that double from Min up to Max. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration

	last time.Duration
}

// Next returns the pause before the next attempt.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, b.Min), b.Max)
	return b.last
}

// Reset makes the next pause Min again.
func (b *Backoff) Reset() { b.last = 0 }

// Sleep waits for d; it returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
