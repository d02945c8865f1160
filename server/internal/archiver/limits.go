package archiver

import (
	"math"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/planted"
)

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
