package fetch

import "time"

// watcherIdle is how long a session keeps its watcher without a fetch. Many clients abandon their
// sessions, whose subscriptions would otherwise slow down every write and keep closed logs in memory.
const watcherIdle = 5 * time.Second

// takeWatcherLocked returns the watcher for a session's next fetch. That is a new one if the last
// has expired, or another fetch of the session still has it.
func (c *sessionCache) takeWatcherLocked(s *storedSession) *watcher {
	w := s.watcher
	if w == nil {
		return &watcher{}
	}

	c.watched -= s.watched
	s.watcher = nil
	s.watched = 0
	return w
}

// keepWatcherLocked stores the watcher of a finished fetch, which had that many partitions, for the
// session's next one.
func (c *sessionCache) keepWatcherLocked(id int32, w *watcher, partitions int) {
	place, exists := c.byID[id]
	if !exists {
		w.close()
		return
	}

	s := place.Value.(*storedSession)
	c.dropWatcherLocked(s) // of a fetch that ran at the same time
	s.watcher = w
	s.watched = partitions
	c.watched += partitions

	if s.expiry != nil {
		s.expiry.Reset(watcherIdle)
		return
	}
	s.expiry = time.AfterFunc(watcherIdle, func() { c.expireWatcher(s) })
}

// expireWatcher closes the watcher of an idle session. That takes the lock of each of its logs, for
// which other fetches need not wait.
func (c *sessionCache) expireWatcher(s *storedSession) {
	c.mu.Lock()
	w := c.takeWatcherLocked(s)
	c.mu.Unlock()

	w.close()
}

// dropWatcherLocked closes the watcher that a session keeps, if any. Its next fetch reads every
// partition.
func (c *sessionCache) dropWatcherLocked(s *storedSession) {
	if s.watcher != nil {
		c.takeWatcherLocked(s).close()
	}
}

// trimWatchersLocked drops watchers, the least recently used first, until they fit into the room
// that the fetches in flight leave.
func (c *sessionCache) trimWatchersLocked() {
	for e := c.byUse.Front(); e != nil && c.lent+c.watched > c.maxPartitions; e = e.Next() {
		c.dropWatcherLocked(e.Value.(*storedSession))
	}
}
