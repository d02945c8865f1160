package archiver

import (
	"math"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/planted"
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

// CompactionLimit implements replication.Archive.
func (a *Archiver) CompactionLimit(id transport.GroupID, l *log.Log) segment.Offset {
	if !a.attached.Load() {
		return -1
	}
	view := a.view()
	if t, ok := view.Topic(id.Topic); !ok || !view.HasArchive() || !a.Configs.At(view).Archived(t) {
		return math.MaxInt64
	}
	root, _ := a.catalog.current()
	return a.holds.limit(id, segment.Offset(root.entry(id).ChunkEnd()), l.CompactionProgress().Horizon)
}

// TrimLimit implements replication.Archive. Any doubt about the store keeps the records on the disks.
func (a *Archiver) TrimLimit(id transport.GroupID, l *log.Log) segment.Offset {
	if !a.attached.Load() {
		return 0
	}
	root, err := a.catalog.current()
	view, entry := a.view(), root.entry(id)
	start := view.ArchiveStart(id.Topic, id.Partition)
	switch t, _ := view.Topic(id.Topic); {
	case !start.Tiered:
		return 0
	case planted.TrimUnarchived:
		return math.MaxInt64
	case err != nil, root == nil, root.index != view.Archive().Index, len(view.Archive().Proposed) > 0,
		entry.NeedsCopy, entry.Copy != nil, diverges(entry, l, t.Partitions[id.Partition]):
		return 0
	}
	return segment.Offset(entry.ChunkEnd())
}

// diverges reports whether a leader's log may have other records than its archive, as after a forced
// recovery.
func diverges(entry archive.Partition, l *log.Log, p metadata.Partition) bool {
	end := segment.Offset(entry.End)
	if end <= l.StartOffset() {
		return false
	}
	term, known := l.TermAt(end - 1)
	return end > l.HighWatermark() || entry.Recovery != recoveryOf(p) || known && entry.Term > 0 && uint64(term) != entry.Term
}

func recoveryOf(p metadata.Partition) uint64 {
	if p.Recovery == nil {
		return 0
	}
	return p.Recovery.Ended
}
