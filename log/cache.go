package log

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/segment"
)

// TailCache holds the frames that a node's logs appended most recently, for followers and consumers
// near the end of a log. It is bounded by the memory that its frames keep alive, not by their
// length, and evicts the oldest first. A log adds frames after syncing them and removes them before
// TruncateSuffix returns. It is safe for concurrent use; a nil cache holds nothing.
type TailCache struct {
	capacity int64

	mu    sync.Mutex
	slots map[cacheKey]uint64 // number of the slot
	ring  []cacheSlot         // in order of insertion
	first uint64              // number of ring[0]
	used  int64               // bytes kept alive
}

// cacheKey identifies a frame. It includes the term because an index that was truncated and written
// again holds a different entry.
type cacheKey struct {
	log   *Log
	index segment.Index
	term  segment.Term
}

// cacheSlot holds one frame, or nil once that was removed.
type cacheSlot struct {
	key   cacheKey
	frame []byte
	cost  int64
	// before is Log.newestSlot as it was before this slot, so that forget visits one log's slots only.
	before uint64
}

const (
	// slotCost is the overhead of a slot, in bytes.
	slotCost = 128
	// maxShare limits one frame to a quarter of the cache, so that it cannot evict all others.
	maxShare = 4
)

// NewTailCache returns a cache of at most capacity bytes. With 0 it holds nothing.
func NewTailCache(capacity int64) *TailCache {
	return &TailCache{capacity: capacity, slots: map[cacheKey]uint64{}}
}

// put adds a frame that keeps backing bytes alive. A frame of less than half that size is copied,
// so that a small batch does not pin the large request it came in.
func (c *TailCache) put(key cacheKey, frame []byte, backing int) {
	if c == nil {
		return
	}
	backing = max(backing, len(frame))
	if len(frame) < backing/2 {
		frame, backing = slices.Clone(frame), len(frame)
	}
	cost := int64(backing) + slotCost
	if cost > c.capacity/maxShare {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots[key] = c.first + uint64(len(c.ring))
	c.ring = append(c.ring, cacheSlot{key: key, frame: frame, cost: cost, before: key.log.newestSlot})
	key.log.newestSlot = c.first + uint64(len(c.ring))
	c.used += cost
	drop := 0
	for c.used > c.capacity {
		c.clearLocked(drop)
		drop++
	}
	for drop < len(c.ring) && c.ring[drop].frame == nil {
		drop++
	}
	c.ring = c.ring[drop:] // append eventually reallocates and frees the front
	c.first += uint64(drop)
}

// clearLocked empties a slot.
func (c *TailCache) clearLocked(i int) {
	slot := &c.ring[i]
	if slot.frame == nil {
		return
	}
	delete(c.slots, slot.key)
	c.used -= slot.cost
	*slot = cacheSlot{before: slot.before}
}

// get returns a frame, which the caller must not modify, or nil.
func (c *TailCache) get(key cacheKey) []byte {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	number, ok := c.slots[key]
	if !ok {
		return nil
	}
	return c.ring[number-c.first].frame
}

// remove evicts the given entries.
func (c *TailCache) remove(keys []cacheKey) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range keys {
		if number, ok := c.slots[key]; ok {
			c.clearLocked(int(number - c.first))
		}
	}
}

// forget evicts all entries of a log, because the cache outlives it.
func (c *TailCache) forget(l *Log) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for l.newestSlot > c.first {
		i := int(l.newestSlot - 1 - c.first)
		c.clearLocked(i)
		l.newestSlot = c.ring[i].before
	}
}
