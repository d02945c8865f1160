package fetch

import (
	"container/list"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
	"github.com/millrace/millrace/server/internal/wire"
)

const (
	// sessionIdle is how long a session must be unused before it can be evicted.
	sessionIdle = 2 * time.Minute
	// fetchInitial and fetchFinal are the session epochs that open and close a session.
	fetchInitial, fetchFinal = 0, -1
)

// sessionCache holds incremental fetch sessions (KIP-227): a consumer lists its partitions once and
// then only the changes, and responses omit unchanged partitions. The cache is a bounded LRU; if it
// is full, a client is served without a session.
type sessionCache struct {
	slots         int
	maxPartitions int // of all sessions

	mu         sync.Mutex
	byID       map[int32]*list.Element // of *storedSession
	byUse      *list.List              // least recently used first
	partitions int
	// lent counts the partitions of the incremental fetches in flight. No budget covers them, since
	// their requests are tiny, and any number of connections may fetch one session and never read.
	lent int
	// watched counts the partitions of the watchers that sessions keep between their fetches. They
	// share the bound of lent.
	watched int
}

// storedSession is a session between requests; guarded by the cache.
type storedSession struct {
	id    int32
	epoch int32  // of the next request
	owner string // the principal; for every other one the session does not exist
	byIDs bool   // names topics by id
	used  time.Time
	order *list.List // of *fetchPartition, in the order in which they are served
	keys  map[sessionKey]*list.Element
	gone  int   // deletions from keys since the map was allocated
	slots int32 // the next fetchPartition.slot

	watcher *watcher    // nil while a fetch has it, and after expiry
	watched int         // its part of sessionCache.watched
	expiry  *time.Timer // drops the watcher
}

type sessionKey struct {
	ref    routing.TopicRef
	number int32
}

// fetchSession is what one request sees of its session.
type fetchSession struct {
	id          int32 // 0 without a session
	wanted      []*fetchPartition
	incremental bool
	snapshot    *snapshot // holds wanted, if incremental
	watcher     *watcher  // set if incremental
	cache       *sessionCache
}

func newSessionCache(slots, maxPartitions int) *sessionCache {
	return &sessionCache{slots: slots, maxPartitions: maxPartitions, byID: map[int32]*list.Element{}, byUse: list.New()}
}

// open finds or creates the session of a request, and applies the request's partitions to it. A
// nonzero code is the error for the whole request.
func (c *sessionCache) open(body *kmsg.FetchRequest, principal string, now time.Time) (fetchSession, int16) {
	if body.Version < 7 || body.SessionEpoch == fetchFinal || body.SessionEpoch == fetchInitial {
		c.mu.Lock()
		defer c.mu.Unlock()
		if _, own := c.ownLocked(body.SessionID, principal); own && body.Version >= 7 {
			c.removeLocked(body.SessionID)
		}
		s := fetchSession{wanted: requested(body)}
		if body.Version >= 7 && body.SessionEpoch == fetchInitial {
			s.id = c.storeLocked(body, principal, s.wanted, now)
			s.cache = c
			if s.id != 0 { // the session keeps its own copy
				s.wanted = c.snapshotLocked(s.id).wanted
			}
		}
		return s, 0
	}
	return c.resume(body, principal, now)
}

// ownLocked finds a session of a principal.
func (c *sessionCache) ownLocked(id int32, principal string) (*list.Element, bool) {
	place, ok := c.byID[id]
	return place, ok && place.Value.(*storedSession).owner == principal
}

// resume continues a session.
func (c *sessionCache) resume(body *kmsg.FetchRequest, principal string, now time.Time) (fetchSession, int16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	place, ok := c.ownLocked(body.SessionID, principal)
	if !ok {
		return fetchSession{}, kerr.FetchSessionIDNotFound.Code
	}
	s := place.Value.(*storedSession)
	if s.epoch != body.SessionEpoch {
		return fetchSession{}, kerr.InvalidFetchSessionEpoch.Code
	}
	if s.byIDs != (body.Version >= 13) {
		return fetchSession{}, kerr.FetchSessionTopicIDError.Code
	}
	if s.epoch++; s.epoch < 0 || s.epoch == math.MaxInt32 {
		s.epoch = 1
	}
	s.used = now
	c.byUse.MoveToBack(place)
	for p := range named(body) {
		if !c.putLocked(s, &p, now) {
			// The client would wait for that partition forever. This makes it open a new session.
			c.removeLocked(s.id)
			return fetchSession{}, kerr.FetchSessionIDNotFound.Code
		}
	}
	for i := range body.ForgottenTopics {
		t := &body.ForgottenTopics[i]
		for _, number := range t.Partitions {
			c.forgetLocked(s, sessionKey{routing.TopicRef{Name: t.Topic, ID: t.TopicID}, number})
		}
	}
	if len(s.keys) == 0 { // session id 0 tells the client that it has ended
		c.removeLocked(s.id)
		return fetchSession{}, 0
	}
	if s.gone > len(s.keys) {
		s.compact()
	}
	if c.lent+len(s.keys) > c.maxPartitions {
		c.removeLocked(s.id)
		return fetchSession{}, kerr.FetchSessionIDNotFound.Code
	}

	c.lent += len(s.keys)
	w := c.takeWatcherLocked(s)
	c.trimWatchersLocked()
	copied := c.snapshotLocked(s.id)
	return fetchSession{id: s.id, wanted: copied.wanted, incremental: true, snapshot: copied, watcher: w, cache: c}, 0
}

// compact frees the room of forgotten partitions, which no budget covers: a map keeps the memory of
// deleted entries, and a watcher that of unused slots.
func (s *storedSession) compact() {
	s.keys = maps.Collect(maps.All(s.keys))
	s.gone = 0

	s.slots = 0
	for e := s.order.Front(); e != nil; e = e.Next() {
		e.Value.(*fetchPartition).slot = s.slots
		s.slots++
	}
}

// done must be called once, when the response was written or abandoned.
func (s *fetchSession) done() {
	if s.incremental {
		s.cache.mu.Lock()
		defer s.cache.mu.Unlock()
		s.cache.lent -= len(s.wanted)
		s.cache.keepWatcherLocked(s.id, s.watcher, len(s.wanted))
		s.snapshot.release()
	}
}

// named yields the partitions of a request as it names them, perhaps more than once.
func named(body *kmsg.FetchRequest) iter.Seq[fetchPartition] {
	return func(yield func(fetchPartition) bool) {
		for i := range body.Topics {
			t := &body.Topics[i]
			for j := range t.Partitions {
				p := &t.Partitions[j]
				want := fetchPartition{ref: routing.TopicRef{Name: t.Topic, ID: t.TopicID}, number: p.Partition, epoch: -1,
					offset: segment.Offset(p.FetchOffset), maxBytes: p.PartitionMaxBytes}
				if body.Version >= 9 {
					want.epoch = max(p.CurrentLeaderEpoch, -1)
				}
				if !yield(want) {
					return
				}
			}
		}
	}
}

// requested lists the partitions a request names, each once: in its first place, with its last values.
func requested(body *kmsg.FetchRequest) []*fetchPartition {
	var all []*fetchPartition
	for want := range named(body) {
		all = append(all, &want)
	}
	if len(all) < 2 {
		return all
	}
	var once []*fetchPartition
	for p := range wire.Distinct(all, func(p **fetchPartition) sessionKey { return sessionKey{(*p).ref, (*p).number} }) {
		(*p).slot = int32(len(once))
		once = append(once, *p)
	}
	return once
}

// storeLocked creates a session and returns its id, or 0 if the cache is full.
func (c *sessionCache) storeLocked(body *kmsg.FetchRequest, principal string, wanted []*fetchPartition, now time.Time) int32 {
	for c.byUse.Len() >= c.slots || c.partitions+len(wanted) > c.maxPartitions {
		if !c.evictLocked(now) {
			return 0
		}
	}
	id := rand.Int32N(math.MaxInt32-1) + 1
	for c.byID[id] != nil {
		id = rand.Int32N(math.MaxInt32-1) + 1
	}
	s := &storedSession{id: id, epoch: 1, owner: principal, byIDs: body.Version >= 13, used: now, order: list.New(), keys: map[sessionKey]*list.Element{}}
	c.byID[id] = c.byUse.PushBack(s)
	for _, p := range wanted {
		if !c.putLocked(s, p, now) {
			c.removeLocked(id)
			return 0
		}
	}
	return id
}

// evictLocked removes the least recently used session if it has been idle for sessionIdle.
func (c *sessionCache) evictLocked(now time.Time) bool {
	oldest := c.byUse.Front()
	if oldest == nil || now.Sub(oldest.Value.(*storedSession).used) < sessionIdle {
		return false
	}
	c.removeLocked(oldest.Value.(*storedSession).id)
	return true
}

// putLocked adds or updates a partition of a session. It returns false if the cache is full, or if
// the topic's name is longer than any valid one.
func (c *sessionCache) putLocked(s *storedSession, p *fetchPartition, now time.Time) bool {
	key := sessionKey{p.ref, p.number}
	if place, ok := s.keys[key]; ok {
		kept := place.Value.(*fetchPartition)
		kept.offset, kept.maxBytes, kept.epoch = p.offset, p.maxBytes, p.epoch
		return true
	}
	for c.partitions >= c.maxPartitions {
		if !c.evictLocked(now) {
			return false
		}
	}
	if len(p.ref.Name) > metadata.MaxTopicName {
		return false
	}
	kept := *p
	kept.slot = s.slots
	s.slots++
	s.keys[key] = s.order.PushBack(&kept)
	c.partitions++
	return true
}

func (c *sessionCache) forgetLocked(s *storedSession, key sessionKey) {
	if place, ok := s.keys[key]; ok {
		s.order.Remove(place)
		delete(s.keys, key)
		s.gone++
		c.partitions--
	}
}

func (c *sessionCache) removeLocked(id int32) {
	place, ok := c.byID[id]
	if !ok {
		return
	}

	s := place.Value.(*storedSession)
	c.dropWatcherLocked(s)
	if s.expiry != nil {
		s.expiry.Stop()
	}

	c.partitions -= len(s.keys)
	c.byUse.Remove(place)
	delete(c.byID, id)
}

// snapshot is a copy of a session's partitions, which a request can use without the lock.
type snapshot struct {
	wanted []*fetchPartition // points into copies
	copies []fetchPartition
}

// snapshots holds the *snapshot of finished fetches.
var snapshots = sync.Pool{New: func() any { return new(snapshot) }}

// snapshotLocked copies a session's partitions, in the order in which they are served.
func (c *sessionCache) snapshotLocked(id int32) *snapshot {
	order := c.byID[id].Value.(*storedSession).order
	s := snapshots.Get().(*snapshot)
	s.wanted = slices.Grow(s.wanted[:0], order.Len())
	s.copies = slices.Grow(s.copies[:0], order.Len())

	for e := order.Front(); e != nil; e = e.Next() {
		s.copies = append(s.copies, *e.Value.(*fetchPartition))
		s.wanted = append(s.wanted, &s.copies[len(s.copies)-1])
	}
	return s
}

// release lets another fetch use the snapshot's memory.
func (s *snapshot) release() {
	if cap(s.copies) <= maxKeptResults {
		snapshots.Put(s)
	}
}

// skips reports whether an incremental response omits the result.
func (s *fetchSession) skips(r *fetchResult) bool {
	return s.incremental && r.code == 0 && !r.redirected && r.size == 0 && r.want.sent.has(r.watermark, r.stable, r.start)
}

// sent records the offsets in the response, and moves partitions that had records to the end, so
// that a busy partition does not starve the others.
func (s *fetchSession) sent(results []fetchResult) {
	if s.cache == nil || s.id == 0 {
		return
	}
	s.cache.mu.Lock()
	defer s.cache.mu.Unlock()
	place, ok := s.cache.byID[s.id]
	if !ok {
		return
	}
	stored := place.Value.(*storedSession)
	for i := range results {
		r := &results[i]
		if s.skips(r) {
			continue
		}
		kept, ok := stored.keys[sessionKey{r.want.ref, r.want.number}]
		if !ok {
			continue
		}
		p := kept.Value.(*fetchPartition)
		p.sent.watermark, p.sent.stable, p.sent.start, p.sent.code, p.sent.known = r.watermark, r.stable, r.start, r.code, r.code == 0
		if r.size > 0 {
			stored.order.MoveToBack(kept)
		}
	}
}
