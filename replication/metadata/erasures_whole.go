package metadata

import (
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// Whole returns an order as clients and the archive get it, with only the wanted topics. It also returns the number of
// its keys, offsets and partitions.
func (o *OrderErasure) Whole(isWanted func(ErasedTopic) bool) (whole tags.ErasureOrder, entries int) {
	whole = tags.ErasureOrder{ID: o.ID, Erasure: o.Erasure, Time: time.UnixMilli(o.Time).UTC(), Repeats: o.Repeats, Salt: o.Salt}
	for _, hash := range o.Keys {
		whole.Keys = append(whole.Keys, hash[:]...)
	}
	entries = len(o.Keys)

	for _, t := range o.Topics {
		if !isWanted(t) {
			continue
		}

		topic := tags.ErasureTopic{ID: t.ID, Name: t.Name, Origin: t.Origin}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, p.whole())
			entries += 1 + len(p.Offsets)
		}
		whole.Topics = append(whole.Topics, topic)
	}
	return whole, entries
}

func (p ErasedPartition) whole() tags.ErasurePartition {
	whole := tags.ErasurePartition{Partition: p.Partition, End: int64(p.End), Term: int32(p.Term), Stamps: p.Stamps, SourceEnd: int64(p.SourceEnd)}
	for _, offset := range p.Offsets {
		whole.Offsets = append(whole.Offsets, int64(offset))
	}
	return whole
}
