package archiver

import (
	"math"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// TrimLimit implements replication.Archive. trimLimit decides.
func (a *Archiver) TrimLimit(id replication.GroupID, l *log.Log) segment.Offset {
	if !a.attached.Load() {
		return 0
	}

	root, storeErr := a.catalog.current()
	view := a.view()
	t, exists := view.Topic(id.Topic)
	if !exists || int(id.Partition) >= len(t.Partitions) {
		return 0
	}

	entry := root.entry(id)
	return trimLimit(entry, trimFacts{
		tiered:   view.ArchiveStart(id.Topic, id.Partition).Tiered,
		archive:  view.Archive(),
		root:     root,
		storeErr: storeErr,
		log:      readLogFacts(l, entry, t.Partitions[id.Partition]),
	})
}

// ArchivedBelow returns the first offset of a partition that the archive should have, and may lack.
func (a *Archiver) ArchivedBelow(id replication.GroupID) segment.Offset {
	if !a.attached.Load() {
		return 0
	}

	// A store that has failed from the start has no point yet, and needs all records.
	view := a.view()
	t, exists := view.Topic(id.Topic)
	if !exists || !a.expected() || !a.Configs.At(view).Archived(t) {
		return math.MaxInt64
	}

	root, _ := a.catalog.current() // with an older root retention only waits longer
	return segment.Offset(root.entry(id).End)
}

// CompactionLimit implements replication.Archive. cleanerWait.next decides.
func (a *Archiver) CompactionLimit(id replication.GroupID, l *log.Log) segment.Offset {
	if !a.attached.Load() {
		return cleanerPaused
	}

	view := a.view()
	t, exists := view.Topic(id.Topic)
	if !exists || !view.HasArchive() || !a.Configs.At(view).Archived(t) {
		return math.MaxInt64
	}

	root, _ := a.catalog.current() // with an older root the cleaner only waits longer
	chunkEnd := segment.Offset(root.entry(id).ChunkEnd())
	return a.cleaners.limit(id, chunkEnd, l.CompactionProgress().Horizon)
}

// ErasureLimit implements replication.Archive. An erasure does not wait for chunks, since the archive is to
// lack the same records. It only waits for a full copy, which would otherwise begin anew.
func (a *Archiver) ErasureLimit(id replication.GroupID) segment.Offset {
	if !a.attached.Load() || a.cleaners.isPaused(id) {
		return cleanerPaused
	}
	return math.MaxInt64
}

// readLogFacts returns what a log and the metadata say about an entry. It reads only memory.
func readLogFacts(l *log.Log, e archive.Partition, assigned metadata.Partition) logFacts {
	facts := logFacts{start: int64(l.StartOffset()), highWatermark: int64(l.HighWatermark())}

	term, known := l.TermAt(segment.Offset(e.End - 1))
	facts.lastTerm = uint64(term)
	facts.lastTermKnown = known

	if assigned.Recovery != nil {
		facts.recovery = assigned.Recovery.Ended
	}
	return facts
}
