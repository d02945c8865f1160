package archiver

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// parallelDownloads bounds the requests in flight of each cache.
	parallelDownloads = 32
	// holdTime is how long a download is kept for its reader, even while another reader waits for memory.
	holdTime = 5 * time.Second
	// failureTime is how long readers get a download's error before it is tried again.
	failureTime = time.Second
	// itemOverhead is the memory of an item beside its value.
	itemOverhead = 512
)

// waiter is told when a download has ended.
type waiter interface{ Wake() }

type cacheKey struct {
	archive.Ref
	end int64
}

func keyOf(e archive.Extent) cacheKey { return cacheKey{e.Ref, e.End} }

// loader downloads a value.
type loader[T any] func(context.Context) (T, error)

// cache runs downloads, which outlive their readers, and keeps the results. Memory is reserved before
// a download begins, in the order of the misses.
//
// An item is held until its reader has finished with it. Otherwise a consumer of more partitions than
// the cache has blocks would evict each block between two fetches from it. The cache cannot tell a slow
// reader from one that has gone, so a hold ends early only for another reader that has to wait.
type cache[T any] struct {
	ctx      context.Context
	capacity int64
	admitted chan struct{} // held by the one miss that waits for memory
	slots    chan struct{}
	running  sync.WaitGroup

	mu        sync.Mutex
	items     map[cacheKey]*item[T]
	held      list.List // of the *item[T] that are unread or inUse
	released  list.List // of the others that have ended, least recently used first
	used      int64
	heldBytes int64 // the size of all items that are not released, the loading ones too
	// progress is when a download has last ended, or has waited for nothing but memory.
	progress time.Time
}

type itemState int

const (
	loading  itemState = iota // it waits for memory, or for the store
	unread                    // it is held for its first read
	inUse                     // it is held for a reader that takes it in parts
	released                  // it may be evicted
)

type item[T any] struct {
	key   cacheKey
	size  int64
	state itemState

	waiters map[waiter]bool // only while it is loading

	// These are set once the download has ended.
	value T
	err   error
	at    time.Time
	place *list.Element // in held or released
}

// isOld reports whether the hold on an item ends for a reader that has to wait.
func (it *item[T]) isOld() bool { return time.Since(it.at) > holdTime }

// needsRetry reports whether an item's download has failed, and its reader has had time to learn that.
func (it *item[T]) needsRetry() bool {
	return it.err != nil && time.Since(it.at) > failureTime && (it.state == released || it.isOld())
}

func newCache[T any](ctx context.Context, capacity int64) *cache[T] {
	return &cache[T]{ctx: ctx, capacity: capacity, items: map[cacheKey]*item[T]{}, admitted: make(chan struct{}, 1), slots: make(chan struct{}, parallelDownloads)}
}

// get returns a value to a reader that needs it once, or routing.ErrLoading and wakes w later. If w is
// nil it only reads ahead, for which at most half of the memory may be held.
func (c *cache[T]) get(key cacheKey, size int64, w waiter, load loader[T]) (none T, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	it, err := c.findOrStart(key, size, load, func(size int64) bool { return w != nil || c.heldBytes+size <= c.capacity/2 })
	if err != nil {
		return none, err
	}

	switch {
	case it.state == loading && w == nil:
		return none, routing.ErrLoading
	case it.state == loading:
		it.waiters[w] = true
		c.releaseOld()
		return none, routing.ErrLoading
	case w != nil && it.state != inUse:
		c.setState(it, released)
	}
	return it.value, it.err
}

// hold is get for a reader that takes a value in parts, and calls release after the last. It starts no
// download that would have to wait for memory, and then does not wake w. A reader that has nothing else
// to do must therefore call get.
func (c *cache[T]) hold(key cacheKey, size int64, w waiter, load loader[T]) (none T, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	it, err := c.findOrStart(key, size, load, func(size int64) bool { return c.heldBytes+size <= c.capacity })
	if err != nil {
		return none, err
	}

	switch {
	case it.state == loading:
		it.waiters[w] = true
		return none, routing.ErrLoading
	case it.err != nil:
		c.setState(it, released)
	default:
		c.setState(it, inUse)
	}
	return it.value, it.err
}

// release ends the hold on a value.
func (c *cache[T]) release(key cacheKey) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if it := c.items[key]; it != nil && it.state == inUse {
		c.setState(it, released)
	}
}

func (c *cache[T]) has(key cacheKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.items[key] != nil
}

func (c *cache[T]) sinceProgress() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.progress)
}

// findOrStart returns the item of a key. If there is none it starts the download, or returns
// routing.ErrLoading if mayStart rejects the item's size.
func (c *cache[T]) findOrStart(key cacheKey, size int64, load loader[T], mayStart func(size int64) bool) (*item[T], error) {
	if it, found := c.items[key]; found {
		if !it.needsRetry() {
			return it, nil
		}
		c.remove(it)
	}

	if c.ctx.Err() != nil {
		return nil, log.ErrClosed
	}
	size = min(size+itemOverhead, c.capacity)
	if !mayStart(size) {
		return nil, routing.ErrLoading
	}

	it := &item[T]{key: key, size: size, state: loading, waiters: map[waiter]bool{}}
	c.items[key] = it
	c.heldBytes += size
	c.running.Go(func() { c.download(it, load) })
	return it, nil
}

// setState moves an item whose download has ended to the back of its new state's list.
func (c *cache[T]) setState(it *item[T], state itemState) {
	c.unlist(it)

	it.state = state
	if state == released {
		it.place = c.released.PushBack(it)
		return
	}
	it.place = c.held.PushBack(it)
	c.heldBytes += it.size
}

// unlist takes an item out of the list and the sum of its state.
func (c *cache[T]) unlist(it *item[T]) {
	switch it.state {
	case loading:
		c.heldBytes -= it.size
	case unread, inUse:
		c.held.Remove(it.place)
		c.heldBytes -= it.size
	case released:
		c.released.Remove(it.place)
	}
}

func (c *cache[T]) remove(it *item[T]) {
	c.unlist(it)
	c.used -= it.size
	delete(c.items, it.key)
}

// releaseOld ends the holds whose readers may have gone.
func (c *cache[T]) releaseOld() {
	for e := c.held.Front(); e != nil; {
		it := e.Value.(*item[T])
		e = e.Next()
		if it.isOld() {
			c.setState(it, released)
		}
	}
}

func (c *cache[T]) download(it *item[T], load loader[T]) {
	c.admitted <- struct{}{}
	for !c.reserve(it.size) && await(c.ctx, nil, 5*time.Millisecond) {
	}
	c.slots <- struct{}{}
	<-c.admitted

	var value T
	err := c.ctx.Err()
	if err == nil {
		value, err = load(c.ctx)
	}
	<-c.slots

	for w := range c.endDownload(it, value, err) {
		w.Wake()
	}
}

// endDownload stores a download's result, and returns those who wait for it.
func (c *cache[T]) endDownload(it *item[T], value T, err error) map[waiter]bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	it.value = value
	it.err = err
	it.at = time.Now()
	c.setState(it, unread)
	c.progress = it.at

	waiters := it.waiters
	it.waiters = nil
	return waiters
}

// reserve evicts items until a size fits, and reports whether it does.
func (c *cache[T]) reserve(size int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	for c.used+size > c.capacity {
		victim := c.nextToEvict()
		if victim == nil {
			if len(c.slots) == 0 {
				// No request is in flight, so the store is not what readers wait for.
				c.progress = time.Now()
			}
			return false
		}
		c.remove(victim)
	}
	c.used += size
	return true
}

// nextToEvict returns a released item, or else an old one that is held, or nil.
func (c *cache[T]) nextToEvict() *item[T] {
	if e := c.released.Front(); e != nil {
		return e.Value.(*item[T])
	}

	for e := c.held.Front(); e != nil; e = e.Next() {
		if it := e.Value.(*item[T]); it.isOld() {
			return it
		}
	}
	return nil
}

// wait returns once ctx has ended, and all downloads with it.
func (c *cache[T]) wait() {
	c.mu.Lock()
	<-c.ctx.Done() // under the lock, so that no get starts another
	c.mu.Unlock()
	c.running.Wait()
}
