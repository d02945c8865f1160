package erasure

import (
	"crypto/rand"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// This file turns what is chosen into orders.

// order is one that has yet to be given.
type order struct {
	tags.ErasureOrder
	topics []*topic
}

func newOrder(keys map[string]bool) *order {
	var id [8]byte
	rand.Read(id[:])

	o := &order{}
	o.ID = max(binary.BigEndian.Uint64(id[:]), 1)
	rand.Read(o.Salt[:])

	for key := range keys {
		hash := tags.ErasureKeyHash(o.Salt, []byte(key))
		o.Keys = append(o.Keys, hash[:]...)
	}
	return o
}

func (o *order) add(t *topic, partitions []tags.ErasurePartition) {
	o.topics = append(o.topics, t)
	o.Topics = append(o.Topics, tags.ErasureTopic{ID: t.ID, Partitions: partitions})
}

// keyOrders returns one order for each set of topics with the same keys. The terms are left for setTerms.
func keyOrders(topics []*topic) (orders []*order) {
	for _, t := range topics {
		var partitions []tags.ErasurePartition
		for i, p := range t.partitions {
			if p.end > 0 {
				partitions = append(partitions, tags.ErasurePartition{Partition: int32(i), End: p.end})
			}
		}
		if len(t.keys) == 0 || len(partitions) == 0 {
			continue
		}

		at := slices.IndexFunc(orders, func(o *order) bool { return maps.Equal(o.topics[0].keys, t.keys) })
		if at < 0 {
			at = len(orders)
			orders = append(orders, newOrder(t.keys))
		}
		orders[at].add(t, partitions)
	}
	return orders
}

// offsetOrders returns the one order for the records that need one by their offsets, or none.
func offsetOrders(topics []*topic) []*order {
	o := newOrder(nil)
	for _, t := range topics {
		var partitions []tags.ErasurePartition
		for i, p := range t.partitions {
			// With the records' own term, others that get their offsets after a forced recovery are spared.
			offsets, term := p.unordered()
			if len(offsets) > 0 {
				part := tags.ErasurePartition{Partition: int32(i), End: slices.Max(offsets) + 1, Term: term, Offsets: offsets, Stamps: stampsOf(p.records, offsets)}
				partitions = append(partitions, part)
			}
		}

		if len(partitions) > 0 {
			o.add(t, partitions)
		}
	}

	if len(o.topics) == 0 {
		return nil
	}
	return []*order{o}
}

// stampsOf returns the stamps of the records at some offsets.
func stampsOf(records map[int64]*chosen, offsets []int64) (stamps []uint16) {
	for _, offset := range offsets {
		stamps = append(stamps, tags.ErasureStamp(records[offset].timestamp))
	}
	return stamps
}

// rollsFor returns a roll for each partition of some orders.
func rollsFor(orders []*order) map[ops.Partition]tags.ErasureRoll {
	rolls := map[ops.Partition]tags.ErasureRoll{}
	for _, o := range orders {
		for i, t := range o.topics {
			for _, p := range o.Topics[i].Partitions {
				roll := tags.ErasureRoll{Topic: t.ID, Partition: p.Partition, Marker: t.needsMarker(p.Partition)}
				rolls[ops.Partition{Topic: t.Name, Index: p.Partition}] = roll
			}
		}
	}
	return rolls
}

// setTerms gives an order by key the terms in which its partitions were rolled.
func (o *order) setTerms(terms map[ops.Partition]int32) {
	if len(o.Keys) == 0 {
		return
	}

	for i, t := range o.topics {
		for j := range o.Topics[i].Partitions {
			p := &o.Topics[i].Partitions[j]
			p.Term = terms[ops.Partition{Topic: t.Name, Index: p.Partition}]
		}
	}
}

// markGiven notes that the order's offsets need no other.
func (o *order) markGiven() {
	if o.Deferred {
		return
	}

	for i, t := range o.topics {
		for _, p := range o.Topics[i].Partitions {
			for _, offset := range p.Offsets {
				t.recordAt(p.Partition, offset).needsOffset = false
			}
		}
	}
}
