package client

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxFlusherStop bounds the wait for a flusher's end, on which only the size of batches depends.
const maxFlusherStop = time.Second

// flusher keeps a franz-go client from lingering. That has no switch for it, but sends records at
// once while a call of its Flush runs.
type flusher struct {
	again   chan struct{}
	cancel  context.CancelFunc
	stopped chan struct{}
}

// startFlusher has a client send the records that it has buffered.
func startFlusher(client *kgo.Client) *flusher {
	ctx, cancel := context.WithCancel(context.Background())
	f := &flusher{again: make(chan struct{}, 1), cancel: cancel, stopped: make(chan struct{})}
	go f.run(ctx, client)
	return f
}

// run flushes once, and again at each call of repeat, until ctx ends.
func (f *flusher) run(ctx context.Context, client *kgo.Client) {
	defer close(f.stopped)

	for client.Flush(ctx) == nil {
		select {
		case <-f.again:
		case <-ctx.Done():
			return
		}
	}
}

// repeat has the records sent that were buffered since the last flush.
func (f *flusher) repeat() {
	select {
	case f.again <- struct{}{}:
	default:
	}
}

// stop ends the flusher. It waits for that, since records that the caller produces next would
// otherwise be sent one by one.
func (f *flusher) stop() {
	f.cancel()

	select {
	case <-f.stopped:
	case <-time.After(maxFlusherStop): // a hook or logger of the program's holds it up, and may be the caller
	}
}

// stopLinger makes the main client send without lingering until resume is called.
func (s *sender) stopLinger() (resume func()) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.waiters++
	if s.waiters == 1 {
		s.flusher.Store(startFlusher(s.main))
	} else {
		s.flusher.Load().repeat()
	}
	return s.resumeLinger
}

// resumeLinger undoes one call of stopLinger.
func (s *sender) resumeLinger() {
	var unused *flusher

	s.mu.Lock()
	s.waiters--
	if s.waiters == 0 {
		unused = s.flusher.Swap(nil)
	}
	s.mu.Unlock()

	if unused != nil {
		unused.stop()
	}
}

// stopLingerAfter ends the linger of all partitions from d on, until resume is called.
func (c *Client) stopLingerAfter(d time.Duration) (resume func()) {
	stopped := make(chan func(), 1)
	timer := time.AfterFunc(d, func() { stopped <- c.sender.stopLinger() })

	return func() {
		if timer.Stop() { // d has not passed
			return
		}
		resumeSender := <-stopped
		resumeSender()
	}
}

// stopLinger has the records that are buffered sent at once, until resume is called.
func (tx *transaction) stopLinger() (resume func()) {
	if tx.kgo == nil {
		return func() {}
	}
	return startFlusher(tx.kgo).stop
}
