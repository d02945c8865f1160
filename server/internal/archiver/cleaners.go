package archiver

import (
	"sync"
	"time"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

// cleanerPaused is the limit of a cleaner that must not touch its log.
const cleanerPaused segment.Offset = -1

// cleanerLimits has the partitions whose cleaner waits. It is safe for concurrent use.
type cleanerLimits struct {
	mu     sync.Mutex
	waits  map[replication.GroupID]cleanerWait
	paused map[replication.GroupID]time.Time // for a full copy, until that time
}

func newCleanerLimits() *cleanerLimits {
	return &cleanerLimits{waits: map[replication.GroupID]cleanerWait{}, paused: map[replication.GroupID]time.Time{}}
}

// pause stops a partition's cleaner until resume, or for a time at most.
func (c *cleanerLimits) pause(id replication.GroupID, atMost time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.paused[id] = time.Now().Add(atMost)
}

func (c *cleanerLimits) resume(id replication.GroupID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.paused, id)
}

func (c *cleanerLimits) isPaused(id replication.GroupID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.paused[id])
}

// limit returns how far a cleaner may go that could go up to horizon.
func (c *cleanerLimits) limit(id replication.GroupID, chunkEnd, horizon segment.Offset) segment.Offset {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := time.Now()
	if now.Before(c.paused[id]) {
		return cleanerPaused
	}

	limit, wait := c.waits[id].next(chunkEnd, horizon, now)
	if horizon > chunkEnd {
		c.waits[id] = wait
	} else {
		// The chunks have all that the cleaner wants.
		delete(c.waits, id)
	}
	return limit
}
