package log

import (
	"maps"
	"sync"

	"github.com/millrace/millrace/segment"
)

// For each request to a follower, raft looks up hundreds of entries, of which only as many are sent
// as fit into a MiB. With large entries that is one or two, and the next request looks up all the
// others again. So the positions of large entries that were found on disk are cached. These entries
// are applied and never change, and a replacement segment is a different logSegment. Thus nothing
// needs invalidation, except what was read from a corrupt file.

const (
	// locatedSlots is how many entries a node caches, in less than a megabyte: enough for a dozen
	// followers that lag far behind. More followers cause more disk reads.
	locatedSlots = 4096
	// largeEntry is the size in bytes from which a request cannot carry all entries that raft looks
	// up.
	largeEntry = 4 << 10
)

// located is an entry with its position.
type located struct {
	info     EntryInfo
	seg      *logSegment
	position int64
}

// locatedCache is direct-mapped: a log's entries take consecutive slots, starting at one that its
// random incarnation determines. The zero value is empty. It is safe for concurrent use.
type locatedCache struct {
	mu    sync.Mutex
	slots map[uint64]located
}

func locatedSlot(l *Log, i segment.Index) uint64 {
	return (l.identity.Incarnation + uint64(i)) % locatedSlots
}

// get returns an entry of a segment, if it is cached.
func (c *locatedCache) get(l *Log, p *logSegment, i segment.Index) (located, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.slots[locatedSlot(l, i)]
	return e, e.seg == p && e.info.Index == i
}

// put caches an applied entry, if it is large.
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

// wholeFrames returns how many bytes to read for the entries from first on: limit, minus the start
// of a frame that is known to end beyond it.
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
