package erasure

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// A tombstone has its key, so it is erased too, by an order that the cluster defers until consumers have had their
// time. One rule says which: a tombstone goes if every earlier record with its key is erased. No value can then return.

// chooseWholeIDs has each schedule erase the ids whole that have only chosen records. An id may be personal data too.
// The order by key also covers the records that compaction has left on another replica.
func (p *Plan) chooseWholeIDs(ctx context.Context) error {
	schedules := p.where(func(t *topic) bool { return p.scheduleOf(t) != nil && len(p.scheduleOf(t).chosenIDs) > 0 })
	for _, t := range schedules {
		maps.Copy(t.keys, p.scheduleOf(t).chosenIDs)
	}

	return p.read(ctx, schedules, untilEnd, func(t *topic, r *kgo.Record) error {
		if r.Value != nil && t.recordAt(r.Partition, r.Offset) == nil {
			delete(t.keys, string(r.Key))
		}
		return nil
	})
}

// noteEndedID takes a tombstone of a schedule. Compaction may have left nothing else of an id that the request names.
func (p *Plan) noteEndedID(s *scheduleState, r *kgo.Record) {
	if p.keys != nil && !protocol.IsClaim(r.Key) && p.noteKeys(p.keys.Stored(r.Key)) {
		s.keys[string(r.Key)] = true
	}
}

// findTombstones notes the tombstones beyond the ends that follow only erased records of their keys.
func (p *Plan) findTombstones(ctx context.Context) error {
	type keyOf struct {
		*partition
		key string
	}
	hasLaterValue := map[keyOf]bool{}

	topics := p.where(func(t *topic) bool { return t.countTombstones() > 0 || t.kind == scheduleTopic && len(t.keys) > 0 })
	return p.read(ctx, topics, sinceEnd, func(t *topic, r *kgo.Record) error {
		part := t.partitions[r.Partition]
		key := keyOf{part, string(r.Key)}

		switch {
		case !t.erasesKeyOf(r), hasLaterValue[key]:
			// It stays.
		case r.Value == nil:
			part.tombstones[r.Offset] = newChosen(r)
		case part.records[r.Offset] == nil:
			hasLaterValue[key] = true
		}
		return nil
	})
}

// deferredOrders returns an order for the tombstones of each topic that has any.
func deferredOrders(topics []*topic) (orders []*order) {
	for _, t := range topics {
		var partitions []tags.ErasurePartition
		for i, p := range t.partitions {
			if len(p.tombstones) == 0 {
				continue
			}

			offsets := slices.Sorted(maps.Keys(p.tombstones))
			last := offsets[len(offsets)-1]
			partitions = append(partitions, tags.ErasurePartition{
				Partition: int32(i), End: last + 1, Term: p.tombstones[last].term, Offsets: offsets, Stamps: stampsOf(p.tombstones, offsets),
			})
		}

		if len(partitions) > 0 {
			o := newOrder(nil)
			o.Deferred = true
			o.add(t, partitions)
			orders = append(orders, o)
		}
	}
	return orders
}

// tombstoneHolders returns the line for the tombstones that a broker's status has, or none.
func tombstoneHolders(wait *tags.ErasureTombstoneWait) []Holder {
	if wait == nil {
		return []Holder{}
	}

	state := "have the keys until " + wait.Due.Format(time.RFC3339)
	if wait.Deadline.After(wait.Due) {
		state += ", or up to " + wait.Deadline.Format(time.DateOnly) + " while a group has yet to read them"
	}
	return []Holder{{Name: "tombstones", Progress: Expiring, State: state}}
}
