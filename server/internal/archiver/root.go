package archiver

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// assemble fills in the next root's topics, and drops the packs that none needs.
func (c *controller) assemble(base *published, root archive.Root, topics []*metadata.Topic, reports map[transport.GroupID]report, at time.Time) *published {
	root.Topics, root.Partitions = nil, nil
	oldestPack := int64(math.MaxInt64)
	for _, t := range topics {
		entries := make([]archive.Partition, t.Announced())
		for i := range entries {
			id := transport.GroupID{Topic: t.ID, Partition: int32(i)}
			e := base.entry(id)
			e.Tiered = e.Tiered && c.view().ArchiveStart(t.ID, id.Partition).Tiered // tiering may have ended since
			r, reported := reports[id]
			if r.Entry != nil {
				e = *r.Entry
			}
			if e.Lag = max(r.High-e.End, 0); !reported {
				e.Lag = -1
			}
			entries[i], oldestPack = e, min(oldestPack, cmp.Or(e.Packed.Round, oldestPack))
		}
		root.Topics, root.Partitions = append(root.Topics, archive.Name{Topic: t.Name, ID: t.ID.String()}), append(root.Partitions, entries)
	}
	root.Packs = slices.DeleteFunc(slices.Clone(root.Packs), func(r archive.Ref) bool { return r.Round() < oldestPack })
	next, keep := newPublished(base.Point, root, base.index), c.settings().Keep
	_, steady := c.clock()
	deleted := slices.Clone(root.Deleted)
	for _, t := range base.root.Topics {
		deleted = append(deleted, archive.Deleted{Name: t, Point: base.Number, Time: base.Time, Noticed: at.UTC()})
	}
	next.root.Deleted = slices.DeleteFunc(deleted, func(d archive.Deleted) bool { return next.topics[d.ID] != nil || steady && at.Sub(d.Noticed) > keep })
	return next
}

// takeLosses makes a round write the state and offsets again if anything was lost.
func (c *controller) takeLosses(root *archive.Root) *[]archive.Loss {
	lost := c.lost.Load()
	if lost != nil {
		root.StateDigest, root.OffsetsDigest, root.SchemasDigest = "", "", ""
	}
	return lost
}

// orderCopies marks the partitions of a new root that need a lost object, and still have its records.
func (p *published) orderCopies(lost *[]archive.Loss, reports map[transport.GroupID]report) {
	var newestPack int64
	for _, l := range *cmp.Or(lost, new([]archive.Loss)) {
		id, _ := segment.ParseTopicID(l.TopicID) // a pack has none
		local := reports[transport.GroupID{Topic: id, Partition: l.Partition}].Local
		if all := p.topics[l.TopicID]; int(l.Partition) < len(all) && l.End > local {
			all[l.Partition].NeedsCopy = true
		} else if slices.Contains(p.root.Packs, l.Ref) {
			newestPack = max(newestPack, l.Round())
		}
	}
	for _, all := range p.root.Partitions {
		for i := range all {
			if packed := &all[i].Packed; packed.Round > 0 && packed.Round <= newestPack {
				packed.Since = 1 // so old that its leader writes chunks
			}
		}
	}
}

// chooseOffsets returns the newest offsets that a root covers, if any, and those to wait for next.
// Older ones keep waiting, since under steady transactions the newest are never covered.
func chooseOffsets(older, fresh *offsets, next *published, reports map[transport.GroupID]report) (taken offsets, pending *offsets) {
	switch {
	case fresh.coveredBy(next, reports):
		return *fresh, nil
	case older.coveredBy(next, reports):
		return *older, fresh
	}
	return taken, cmp.Or(older, fresh)
}

// await adds the partitions of some topics, whose ends are not known yet.
func (o *offsets) await(topics ...*metadata.Topic) {
	for _, t := range topics {
		for i := range t.Announced() {
			o.ends[transport.GroupID{Topic: t.ID, Partition: int32(i)}] = math.MaxInt64
		}
	}
}
