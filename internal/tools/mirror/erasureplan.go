package mirror

import (
	"slices"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// This file decides which orders of erasures the copies need. Nothing in it does I/O.
//
// A copy gets each of its source's orders at once, as far as it reaches. If it ends before the order does, its order
// is unfinished, and has the source's end too. A second one finishes it once the copy has reached that end, or at the
// promotion. So the target's list of orders is all the state, and a failover needs no source.

// repeat names a source's order in one copy.
type repeat struct {
	order uint64   // its id on the source
	copy  [16]byte // the topic's id on the target
}

// repeated is the last order that a copy has got for a repeat, with the copy's part of it.
type repeated struct {
	order tags.ErasureOrder
	part  tags.ErasureTopic
}

// repeatsIn returns what the target's orders repeat. A finished order replaces an unfinished one.
func repeatsIn(orders []tags.ErasureOrder) map[repeat]repeated {
	all := map[repeat]repeated{}
	for _, order := range orders {
		for _, part := range order.Topics {
			key := repeat{order.Repeats, part.ID}
			before, isKnown := all[key]
			if order.Repeats != 0 && (!isKnown || isUnfinished(before.part)) {
				all[key] = repeated{order, part}
			}
		}
	}
	return all
}

func isUnfinished(part tags.ErasureTopic) bool {
	return slices.ContainsFunc(part.Partitions, func(p tags.ErasurePartition) bool { return p.SourceEnd > 0 })
}

// sourceID returns the id of the topic that a copy is of, which may have been deleted since.
func (t *Topic) sourceID() [16]byte {
	_, id := t.target.Origin()
	return protocol.ParseTopicID(id)
}

// debt is a source's order that a copy lacks, or has only in part.
type debt struct {
	order tags.ErasureOrder
	part  tags.ErasureTopic // that of the copy's source
	copy  *Topic
	// isBegun says that the copy has an unfinished order for it.
	isBegun bool
}

// debtsOf returns what some copies lack of the source's orders, oldest first.
func debtsOf(copies []*Topic, orders []tags.ErasureOrder, repeats map[repeat]repeated) (debts []debt) {
	bySource := map[[16]byte]*Topic{}
	for _, t := range copies {
		bySource[t.sourceID()] = t
	}

	for _, order := range orders {
		for _, part := range order.Topics {
			t := bySource[part.ID]
			if t == nil {
				continue
			}

			given, isBegun := repeats[repeat{order.ID, t.target.ID}]
			if !isBegun || isUnfinished(given.part) {
				debts = append(debts, debt{order: order, part: part, copy: t, isBegun: isBegun})
			}
		}
	}
	return debts
}

// partFor returns the copy's part of the order. ends are the copy's, and termEnds say where the source's log has left
// the order's term, which may be unknown. The result has no partition that the copy lacks.
func (d debt) partFor(ends, termEnds map[partition]int64) tags.ErasureTopic {
	part := tags.ErasureTopic{ID: d.copy.target.ID, Name: d.copy.Name}
	for _, p := range d.part.Partitions {
		at := partition{Topic: d.copy.Name, Index: p.Partition}
		end, exists := ends[at]
		if !exists {
			continue
		}

		// The copy has other terms. After a forced recovery, the source has later records below the order's end.
		p = endingAt(p, p.End)
		if termEnd, isKnown := termEnds[at]; isKnown {
			p = endingAt(p, min(p.End, termEnd))
		}

		if end < p.End {
			p.SourceEnd = p.End
			p.End = end
		}
		part.Partitions = append(part.Partitions, p)
	}
	return part
}

// finishedAt returns the part that finishes an unfinished one in a copy that will get no more records.
func finishedAt(unfinished tags.ErasureTopic, ends map[partition]int64) tags.ErasureTopic {
	part := tags.ErasureTopic{ID: unfinished.ID, Name: unfinished.Name}
	for _, p := range unfinished.Partitions {
		if p.SourceEnd > 0 {
			end := ends[partition{Topic: part.Name, Index: p.Partition}]
			part.Partitions = append(part.Partitions, endingAt(p, min(p.SourceEnd, end)))
		}
	}
	return part
}

// endingAt returns a finished part of a partition that chooses nothing from an offset on.
func endingAt(p tags.ErasurePartition, end int64) tags.ErasurePartition {
	count, _ := slices.BinarySearch(p.Offsets, end)
	p.Offsets = p.Offsets[:count]
	p.Stamps = p.Stamps[:min(count, len(p.Stamps))]

	p.End = end
	p.SourceEnd = 0
	return p
}

// withPart adds a copy's part to the orders that are to be given. Those that repeat the same order share its keys.
func withPart(orders []tags.ErasureOrder, like tags.ErasureOrder, repeats uint64, part tags.ErasureTopic) []tags.ErasureOrder {
	if len(orders) == 0 || orders[len(orders)-1].Repeats != repeats {
		orders = append(orders, tags.ErasureOrder{Repeats: repeats, Time: like.Time, Salt: like.Salt, Keys: like.Keys})
	}

	last := &orders[len(orders)-1]
	last.Topics = append(last.Topics, part)
	return orders
}
