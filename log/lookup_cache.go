package log

import (
	"maps"
	"sync"

	"github.com/millrace/millrace/segment"
)

// For each request to a follower raft looks up hundreds of entries, of which as many are sent
// as fit into a mebibyte. Where entries are large that is one or two, and the next request asks
// for all the others again. So large entries that were looked up on the disk are remembered.
// They are applied and never change, and a segment that replaces theirs is another part: nothing
// has to be taken back, but for what was read from a damaged file.

const (
	// locatedSlots is how many entries a node remembers, in less than a megabyte: enough for a
	// dozen followers that are far behind. With more of them the disk is asked more often.
	locatedSlots = 4096
	// largeEntry is the size in bytes from which not all entries that raft asks for are sent.
	largeEntry = 4 << 10
)

// located is an entry, and where it is.
type located struct {
	info     EntryInfo
	seg      *logSegment
	position int64
}

// locatedCache is direct-mapped: the entries of a log take slots in a row, from a place that
// its random incarnation decides. The zero value is empty; it is safe for concurrent use.
type locatedCache struct {
	mu    sync.Mutex
	slots map[uint64]located
}

func locatedSlot(l *Log, i segment.Index) uint64 {
	return (l.identity.Incarnation + uint64(i)) % locatedSlots
}

// get is an entry of a segment, if it is remembered.
func (c *locatedCache) get(l *Log, p *logSegment, i segment.Index) (located, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.slots[locatedSlot(l, i)]
	return e, e.seg == p && e.info.Index == i
}

// put remembers an applied entry, if it is large.
func (c *locatedCache) put(l *Log, e located) {
	if e.info.Size < largeEntry {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots == nil {
		c.slots = map[uint64]located{}
	}
	c.slots[locatedSlot(l, e.info.Index)] = e
}

// forget drops the entries of a segment.
func (c *locatedCache) forget(p *logSegment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.slots, func(_ uint64, e located) bool { return e.seg == p })
}

// wholeFrames is how many bytes to read for the entries from first on: limit, less the begin of
// a frame that is known to end beyond it.
func (c *locatedCache) wholeFrames(l *Log, p *logSegment, first EntryInfo, limit int) int {
	for i, size := first.Index+1, first.Size; ; i++ {
		e, ok := c.get(l, p, i)
		if !ok {
			return limit
		}
		if size+e.info.Size > limit {
			return size
		}
		size += e.info.Size
	}
}
