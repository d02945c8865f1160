package archiver

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// This file decides what the next point's root has. Nothing in it does I/O.

// rootFacts is what the controller knows after the uploads of a round.
type rootFacts struct {
	// base is the published point.
	base *published
	// topics are those that were archived when the uploads began.
	topics []*metadata.Topic
	// reports lacks the partitions for which no leader has responded.
	reports map[replication.GroupID]report
	// view is from after the uploads.
	view *metadata.View
	// completeDeletions has the IDs of the deleted topics of which the base has all records.
	completeDeletions map[string]bool

	at          time.Time // the point's time
	clockSteady bool
	keep        time.Duration
}

// nextRoot fills in the topics, packs and deleted topics of a root. The result has the base's point
// and index, since it is not published yet.
func nextRoot(root archive.Root, f rootFacts) *published {
	root.Topics = nil
	root.Partitions = nil
	for _, t := range f.topics {
		entries := make([]archive.Partition, t.Announced())
		for i := range entries {
			entries[i] = nextEntry(replication.GroupID{Topic: t.ID, Partition: int32(i)}, f)
		}
		root.Topics = append(root.Topics, archive.Name{Topic: t.Name, ID: t.ID.String()})
		root.Partitions = append(root.Partitions, entries)
	}
	root.Packs = neededPacks(root)

	next := newPublished(f.base.Point, root, f.base.index)
	next.root.Deleted = deletedTopics(next, f)
	return next
}

// nextEntry returns a partition's entry as its leader has reported it, or else as it was.
func nextEntry(id replication.GroupID, f rootFacts) archive.Partition {
	e := f.base.entry(id)
	if e.Tiered && !f.view.ArchiveStart(id.Topic, id.Partition).Tiered {
		// Tiering has ended since the base. Its old start must not return to the metadata.
		e.Tiered = false
	}

	r, reported := f.reports[id]
	if _, exists := f.view.Topic(id.Topic); !reported && !exists {
		// The topic was deleted during the round. This is its last point, which lacks no more than the base.
		return e
	}
	if !reported {
		e.Lag = -1
		return e
	}

	if r.Entry != nil {
		e = *r.Entry
	}
	e.Lag = max(r.High-e.End, 0)
	return e
}

// deletedTopics returns the topics that a root lacks and earlier points still have, oldest first.
func deletedTopics(next *published, f rootFacts) []archive.Deleted {
	candidates := slices.Clone(f.base.root.Deleted)
	for _, t := range f.base.root.Topics {
		candidates = append(candidates, archive.Deleted{
			Name:     t,
			Point:    f.base.Number,
			Time:     f.base.Time,
			Noticed:  f.at.UTC(),
			Complete: f.completeDeletions[t.ID],
		})
	}

	return slices.DeleteFunc(candidates, func(d archive.Deleted) bool {
		present := next.topics[d.ID] != nil
		swept := f.clockSteady && f.at.Sub(d.Noticed) > f.keep
		return present || swept
	})
}

// forgetDocuments makes a round write the state, the offsets, the schemas and the orders even if they are the same.
func forgetDocuments(root *archive.Root) {
	root.StateDigest = ""
	root.OffsetsDigest = ""
	root.SchemasDigest = ""
	root.ErasuresDigest = ""
}

// orderRepairs marks the partitions of an unpublished root that need a lost object, so that their
// leaders upload again what they still have.
func (p *published) orderRepairs(lost []archive.Loss, reports map[replication.GroupID]report) {
	var newestLostPack int64 // its round
	for _, loss := range lost {
		topic, _ := segment.ParseTopicID(loss.TopicID) // a pack has none
		localStart := reports[replication.GroupID{Topic: topic, Partition: loss.Partition}].Local
		entries := p.topics[loss.TopicID]

		if int(loss.Partition) < len(entries) && loss.End > localStart {
			// It is a chunk or a page, and the disks have some of its records.
			entries[loss.Partition].OrderCopy()
		} else if slices.Contains(p.root.Packs, loss.Ref) {
			newestLostPack = max(newestLostPack, loss.Round())
		}
	}

	p.orderChunks(newestLostPack)
}

// orderChunks marks the partitions of an unpublished root so that no later one needs the packs up to a round.
func (p *published) orderChunks(packRound int64) {
	for _, entries := range p.root.Partitions {
		for i := range entries {
			orderChunks(&entries[i], packRound)
		}
	}
}

// orderChunks marks an entry so that it gets chunks in place of the packs up to a round.
func orderChunks(e *archive.Partition, packRound int64) {
	// A root does not say which partitions a pack has. All that may need one get chunks instead.
	const longAgo = 1 // see chunksDue
	if e.NeedsPackUpTo(packRound) {
		e.Packed.Since = longAgo
	}
}

// chooseOffsets returns the newest offsets whose records a root has, if any, and those to wait for
// next. older and fresh may be nil.
func chooseOffsets(older, fresh *offsets, next *published, reports map[replication.GroupID]report) (taken offsets, pending *offsets) {
	fresh.lowerEnds(reports)
	older.lowerEnds(reports)

	switch {
	case fresh.coveredBy(next):
		return *fresh, nil
	case older.coveredBy(next):
		return *older, fresh
	}

	// The older ones keep waiting, since under steady transactions the newest are never covered.
	return offsets{}, cmp.Or(older, fresh)
}

// await adds the partitions of some topics, whose ends are not known yet.
func (o *offsets) await(topics ...*metadata.Topic) {
	for _, t := range topics {
		for i := range t.Announced() {
			o.ends[replication.GroupID{Topic: t.ID, Partition: int32(i)}] = math.MaxInt64
		}
	}
}
