package raftgroup

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/replication/internal/network/transport"
)

// catchupWindow bounds the catch-up requests that all groups of a node have in flight to one broker.
// One group at a time waits for room, reads entries and waits for the rate limit. The others wait in
// FIFO order, so each gets its turn, and none holds entries in memory meanwhile.
type catchupWindow struct {
	room *transport.Budget // in bytes of entries

	mu   sync.Mutex
	line []chan struct{} // FIFO queue; the head's channel is closed
}

// queue joins the queue, and returns a channel that is closed when the caller is at its head.
func (w *catchupWindow) queue() (place chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()

	place = make(chan struct{})
	w.line = append(w.line, place)
	if len(w.line) == 1 {
		close(place)
	}
	return place
}

// leave leaves the queue, and passes the turn on if the caller had it.
func (w *catchupWindow) leave(place chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()

	position := slices.Index(w.line, place)
	w.line = slices.Delete(w.line, position, position+1)
	if position == 0 && len(w.line) > 0 {
		close(w.line[0])
	}
}

// route is how a request with entries travels.
type route struct {
	class transport.Class // Seed in catch-up, and otherwise Bulk
	// release gives back what the request holds of a limit, once its call has ended.
	release func()
}

// unlimited is the route of a request of raft's outside catch-up.
var unlimited = route{class: transport.Bulk, release: func() {}}
