package archiver

import (
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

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
