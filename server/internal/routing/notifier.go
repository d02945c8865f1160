package routing

import (
	"context"
	"sync"
)

// notifier forwards one signal to many watchers.
type notifier struct {
	mu       sync.Mutex
	channels map[chan<- struct{}]struct{} // guarded by mu
}

// Watch sends to ch, without blocking, whenever the leadership of any partition may have changed.
// The channel must have room for one value.
func (r *Router) Watch(ch chan<- struct{}) (cancel func()) {
	n := &r.watchers
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.channels == nil {
		n.channels = map[chan<- struct{}]struct{}{}
	}
	n.channels[ch] = struct{}{}
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.channels, ch)
	}
}

// Run notifies the watchers of leadership changes until ctx ends.
func (r *Router) Run(ctx context.Context) {
	changed := make(chan struct{}, 1)
	defer r.cluster.WatchLeaders(changed)()
	stopping := r.stopping.Done()
	for {
		select {
		case <-stopping: // followers send their readers back
			stopping = nil
			r.watchers.notify()
		case <-changed:
			r.watchers.notify()
		case <-ctx.Done():
			return
		}
	}
}

func (n *notifier) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for ch := range n.channels {
		select {
		case ch <- struct{}{}:
		default:
		}
	}
}
