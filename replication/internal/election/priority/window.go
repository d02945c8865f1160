package priority

import (
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
)

const (
	// WindowSize is how many elections a node has in flight. That many share their syncs and
	// messages well. Thousands delay each other until they are taken for failed, and begun again.
	WindowSize = 128
	// stallTimeout is how long a Window waits while no election begins or ends.
	stallTimeout = 2 * time.Second
)

// A Window paces elections by those that end. The zero value is empty. It is for one goroutine.
//
// A group that cannot elect is no load, and must not hold up the others. So an election stops
// counting once one has ended that began WindowSize places after it. If none ends at all, the
// window forgets them all, and doubles until one does.
type Window struct {
	inFlight []election
	stalled  []election // one of each set that was forgotten, in case they are only slow
	begun    int        // the number of elections so far
	extra    int        // the room that stalls have added
	changed  time.Time  // when an election last began or ended
}

type election struct {
	group  transport.GroupID
	number int
}

// Room returns how many more elections may begin.
func (w *Window) Room() int { return max(0, WindowSize+w.extra-len(w.inFlight)) }

// Add counts an election that has begun.
func (w *Window) Add(group transport.GroupID) {
	w.begun++
	w.inFlight = append(w.inFlight, election{group, w.begun})
	w.changed = time.Now()
}

// Update gives back the room of the elections that have ended or are stuck.
func (w *Window) Update(hasEnded func(transport.GroupID) bool) {
	if slices.ContainsFunc(w.stalled, func(e election) bool { return hasEnded(e.group) }) {
		w.stalled, w.extra = nil, 0
	}

	open := w.inFlight[:0]
	newestEnded := 0
	for _, e := range w.inFlight {
		if hasEnded(e.group) {
			newestEnded = e.number
		} else {
			open = append(open, e)
		}
	}

	switch {
	case newestEnded > 0:
		w.inFlight = slices.DeleteFunc(open, func(e election) bool { return e.number <= newestEnded-WindowSize })
		w.stalled, w.extra = nil, 0
		w.changed = time.Now()
	case len(open) > 0 && time.Since(w.changed) >= stallTimeout:
		w.stalled = append(w.stalled, open[0])
		w.extra += len(w.inFlight)
		w.inFlight = nil
	}
}
