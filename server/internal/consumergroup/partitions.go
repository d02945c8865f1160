package consumergroup

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/assignor"
)

// partition is a partition of a topic.
type partition struct {
	topic  segment.TopicID
	number int32
}

// entry is an element of a partitionSet.
type entry struct {
	partition
	// epoch is the member epoch at which a member got the partition (KIP-1251), and 0 in a set that
	// no member holds.
	epoch int32
}

// partitionSet is sorted by topic and number. It is never changed in place, so an assignor may read
// it without the lock.
type partitionSet []entry

func compareEntries(a, b entry) int {
	return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.number, b.number))
}

func samePartition(a, b entry) bool { return a.partition == b.partition }

// newSet sorts entries in place and removes repeated partitions.
func newSet(entries []entry) partitionSet {
	slices.SortFunc(entries, compareEntries)
	return slices.CompactFunc(entries, samePartition)
}

// appendTopic appends entries for the partitions of a topic.
func appendTopic(entries []entry, topic segment.TopicID, numbers []int32) []entry {
	for _, n := range numbers {
		entries = append(entries, entry{partition: partition{topic, n}})
	}
	return entries
}

func (s partitionSet) find(p partition) (entry, bool) {
	if i, found := slices.BinarySearchFunc(s, entry{partition: p}, compareEntries); found {
		return s[i], true
	}
	return entry{}, false
}

func (s partitionSet) has(e entry) bool {
	_, found := s.find(e.partition)
	return found
}

// equal reports whether two sets have the same partitions, at whatever epochs.
func (s partitionSet) equal(o partitionSet) bool { return slices.EqualFunc(s, o, samePartition) }

func (s partitionSet) intersects(o partitionSet) bool { return slices.ContainsFunc(s, o.has) }

// split returns the entries of s that o has too, and the others.
func (s partitionSet) split(o partitionSet) (shared, others partitionSet) {
	for _, e := range s {
		if o.has(e) {
			shared = append(shared, e)
		} else {
			others = append(others, e)
		}
	}
	return shared, others
}

// byTopic returns the part of each topic.
func (s partitionSet) byTopic() (parts []partitionSet) {
	for len(s) > 0 {
		n := 1
		for n < len(s) && s[n].topic == s[0].topic {
			n++
		}
		parts, s = append(parts, s[:n]), s[n:]
	}
	return parts
}

// topics yields each topic with the numbers of its partitions.
func (s partitionSet) topics() iter.Seq2[segment.TopicID, []int32] {
	return func(yield func(segment.TopicID, []int32) bool) {
		for _, part := range s.byTopic() {
			numbers := make([]int32, len(part))
			for i, e := range part {
				numbers[i] = e.number
			}
			if !yield(part[0].topic, numbers) {
				return
			}
		}
	}
}

func setOf(a assignor.Assignment) partitionSet {
	var entries []entry
	for topic, numbers := range a {
		entries = appendTopic(entries, topic, numbers)
	}
	return newSet(entries)
}
