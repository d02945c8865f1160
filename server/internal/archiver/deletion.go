package archiver

import (
	"math"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/planted"
)

// trimFacts is what a leader knows when local retention asks how far it may trim.
type trimFacts struct {
	// tiered is set if the metadata tells consumers that the archive serves the partition.
	tiered bool
	// archive is where the metadata says that the archive stands.
	archive metadata.Archive
	// root is the last one that this broker has read from its own store, or nil.
	root *published
	// storeErr is the error of the broker's last look at its store.
	storeErr error
	log      logFacts
}

// trimLimit returns the offset below which a tiered partition's records may leave the disks. Any
// doubt about the archive keeps them all.
func trimLimit(e archive.Partition, f trimFacts) segment.Offset {
	const keepAll = 0

	switch {
	case !f.tiered:
		// No point has marked the partition yet, so consumers would not look into the archive.
		return keepAll

	case planted.TrimUnarchived:
		return math.MaxInt64

	case f.storeErr != nil, f.root == nil:
		// The store is down, unmounted, or another than the cluster's.
		return keepAll

	case f.root.index != f.archive.Index:
		// The entry is of an older point than the published one.
		return keepAll

	case len(f.archive.Proposed) > 0:
		// The next point is not in the store yet. A copy of the cluster may have taken its name.
		return keepAll

	case e.State() != archive.Appending, diverges(e, f.log):
		// A full copy will replace the chunks, and reads the records from the disks.
		return keepAll
	}

	// Consumers read only chunks, so what is in packs stays on the disks.
	return segment.Offset(e.ChunkEnd())
}

// publication returns the command that publishes a point, with the starts that it changes.
func (c *controller) publication(next *published) *metadata.PublishPoint {
	view, cmd := c.view(), &metadata.PublishPoint{Seen: next.index, Point: next.Number, Content: next.Content()}
	for t := range view.Topics() {
		for i, e := range next.topics[t.ID.String()] {
			old := view.ArchiveStart(t.ID, int32(i))
			if e.Tiered && e.Replaces > 0 && e.Replaces == int64(old.Start) {
				cmd.Replaced, old = append(cmd.Replaced, old), metadata.ArchiveStart{}
			}
			if e.Tiered && t.Tiered() && (!old.Tiered || int64(old.Start) < e.Retained) {
				cmd.Starts = append(cmd.Starts, metadata.ArchiveStart{Topic: t.ID, Partition: int32(i), Start: segment.Offset(e.Retained), Tiered: true})
			}
		}
	}
	return cmd
}
