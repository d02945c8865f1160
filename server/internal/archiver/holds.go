package archiver

import (
	"sync"
	"time"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// maxCleanerWait is how long compaction waits for an upload. After that a full copy follows.
const maxCleanerWait = time.Hour

// holds has the partitions whose cleaner waits.
type holds struct {
	mu     sync.Mutex
	waits  map[transport.GroupID]cleanerWait
	paused map[transport.GroupID]time.Time // for a full copy, until that time
}

type cleanerWait struct {
	goal, released segment.Offset
	since          time.Time
}

func newHolds() *holds {
	return &holds{waits: map[transport.GroupID]cleanerWait{}, paused: map[transport.GroupID]time.Time{}}
}

func (h *holds) pause(id transport.GroupID, d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.paused[id] = time.Now().Add(d); d == 0 {
		delete(h.paused, id)
	}
}

// limit returns how far a cleaner may go that could go up to horizon.
func (h *holds) limit(id transport.GroupID, archived, horizon segment.Offset) segment.Offset {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Now().Before(h.paused[id]) {
		return -1
	}
	w := h.waits[id]
	if time.Since(w.since) > maxCleanerWait {
		w.released = w.goal
	}
	limit := max(archived, w.released)
	if limit >= w.goal {
		w.goal, w.since = max(horizon, w.released), time.Now()
	}
	if h.waits[id] = w; horizon <= archived {
		delete(h.waits, id)
	}
	return limit
}
