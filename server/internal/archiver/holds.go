package archiver

import (
	"sync"
	"time"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

const (
	// maxCleanerWait is how long compaction waits for an upload. After that a full copy follows.
	maxCleanerWait = time.Hour
	// cleanerPaused is the limit of a cleaner that must not touch its log.
	cleanerPaused segment.Offset = -1
)

// cleanerWait is how one partition's cleaner waits for chunks. The zero value waits for nothing.
type cleanerWait struct {
	// goal is how far the cleaner could have gone at the time since.
	goal  segment.Offset
	since time.Time
	// released is the last goal for which it has waited in vain. It may go so far without chunks.
	released segment.Offset
}

// next returns how far a cleaner may go that could go up to horizon, and how it waits from now on.
func (w cleanerWait) next(chunkEnd, horizon segment.Offset, now time.Time) (limit segment.Offset, _ cleanerWait) {
	if now.Sub(w.since) > maxCleanerWait {
		// The store is down or too slow, and the disks must not fill up.
		w.released = w.goal
	}

	limit = max(chunkEnd, w.released)
	if limit >= w.goal {
		// That wait is over. The records that are due by now get an hour of their own.
		w.goal = max(horizon, w.released)
		w.since = now
	}
	return limit, w
}

// holds has the partitions whose cleaner waits. It is safe for concurrent use.
type holds struct {
	mu     sync.Mutex
	waits  map[transport.GroupID]cleanerWait
	paused map[transport.GroupID]time.Time // for a full copy, until that time
}

func newHolds() *holds {
	return &holds{waits: map[transport.GroupID]cleanerWait{}, paused: map[transport.GroupID]time.Time{}}
}

// pause stops a partition's cleaner until resume, or for a time at most.
func (h *holds) pause(id transport.GroupID, atMost time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.paused[id] = time.Now().Add(atMost)
}

func (h *holds) resume(id transport.GroupID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.paused, id)
}

// limit returns how far a cleaner may go that could go up to horizon.
func (h *holds) limit(id transport.GroupID, chunkEnd, horizon segment.Offset) segment.Offset {
	h.mu.Lock()
	defer h.mu.Unlock()

	now := time.Now()
	if now.Before(h.paused[id]) {
		return cleanerPaused
	}

	limit, wait := h.waits[id].next(chunkEnd, horizon, now)
	if horizon > chunkEnd {
		h.waits[id] = wait
	} else {
		// The chunks have all that the cleaner wants.
		delete(h.waits, id)
	}
	return limit
}
