package lag

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/replication"
)

// Timestamps caches the timestamp of the first unread record at committed offsets, so that a
// stopped group does not keep the files of idle partitions open. It is safe for concurrent use.
type Timestamps struct {
	// Keep is how long an entry stays that Lookup is not asked for. With 0 the next call drops it.
	Keep time.Duration

	mu    sync.Mutex
	known map[replication.Position]cachedRecord // guarded by mu
}

// UnreadRecord is the first record after a committed offset.
type UnreadRecord struct {
	Timestamp int64
	// NoneIn is not 0 if there is no such record, and says for how many offsets that is known. They
	// are markers, or belong to transactions that are aborted or still open.
	NoneIn int64
}

type cachedRecord struct {
	UnreadRecord
	used time.Time
}

// Lookup returns the first record of each backlog that is not empty, by the backlog's Position. It
// asks for the dated backlogs that it lacks, and leaves out those that ask does.
func (t *Timestamps) Lookup(backlogs []replication.Backlog, ask func([]replication.Position) map[replication.Position]replication.Backlog) map[replication.Position]UnreadRecord {
	found, missing := t.cached(backlogs)
	for at, b := range ask(slices.Collect(maps.Keys(missing))) {
		if found[at] = (UnreadRecord{Timestamp: b.Timestamp}); b.Records == 0 {
			found[at] = UnreadRecord{NoneIn: missing[at]}
		}
	}
	t.store(found)
	all := map[replication.Position]UnreadRecord{}
	for _, b := range backlogs {
		if unread, known := found[firstUnread(b)]; known && b.Records > 0 {
			all[b.Position] = unread
		}
	}
	return all
}

// cached returns what is known, and how many offsets the other backlogs have.
func (t *Timestamps) cached(backlogs []replication.Backlog) (found map[replication.Position]UnreadRecord, missing map[replication.Position]int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	found, missing = map[replication.Position]UnreadRecord{}, map[replication.Position]int64{}
	for _, b := range backlogs {
		at := firstUnread(b)
		if c, known := t.known[at]; known && (c.NoneIn == 0 || c.NoneIn == b.Records) {
			found[at] = c.UnreadRecord
		} else if b.Records > 0 {
			missing[at] = b.Records
		}
	}
	return found, missing
}

func (t *Timestamps) store(found map[replication.Position]UnreadRecord) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(t.known, func(_ replication.Position, c cachedRecord) bool { return now.Sub(c.used) >= t.Keep })
	if len(t.known) == 0 {
		t.known = map[replication.Position]cachedRecord{}
	}
	for at, unread := range found {
		t.known[at] = cachedRecord{unread, now}
	}
}

func firstUnread(b replication.Backlog) replication.Position {
	return replication.Position{Topic: b.Topic, Partition: b.Partition, Offset: b.From}
}
