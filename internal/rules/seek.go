package rules

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// Bounds are what a leader has said of its partition's log.
type Bounds struct {
	// End is the last stable offset, which "the end" means. High is the furthest that a position
	// goes: the high watermark, or End for a reader that cannot pass an open transaction.
	Start, End, High int64
	// Found is the offset that the leader has for a position's time, or negative if it has none.
	Found int64
}

// Offset returns what a position means in the log.
func (b Bounds) Offset(p Position) int64 {
	offset := b.End
	switch {
	case p.Origin == AtStart:
		offset = Shifted(b.Start, p.N)
	case p.Origin == AtEnd:
		offset += min(p.N, 0)
	case p.Origin == AtOffset:
		offset = p.N
	case b.Found >= 0:
		offset = b.Found
	}
	return min(max(offset, b.Start), b.High)
}

// Shifted is n offsets after one that is not negative, and at most the largest number.
func Shifted(offset, n int64) int64 { return offset + min(n, math.MaxInt64-offset) }

// Move is what a seek changes in one partition. It converts to client.SeekMove, which describes
// the fields.
type Move struct {
	Topic                string
	Partition            int32
	Committed, To, Asked int64
	Start, End           int64
}

// Move returns the move from a committed offset, or -1, to a position. Only an offset can lie
// outside the log: "the last 100" of a shorter log is no mistake.
func (b Bounds) Move(topic string, partition int32, committed int64, to Position) Move {
	m := Move{Topic: topic, Partition: partition, Committed: committed, To: b.Offset(to), Start: b.Start, End: b.High}
	if m.Asked = m.To; to.Origin == AtOffset {
		m.Asked = to.N
	}
	return m
}

// OutsideLogs says in one line which moves do not end where they were asked to, or is empty.
func OutsideLogs(moves []Move) string {
	moves = slices.DeleteFunc(slices.Clone(moves), func(m Move) bool { return m.Asked == m.To })
	if len(moves) == 0 {
		return ""
	}
	m := moves[0]
	note := fmt.Sprintf("offset %d is outside the log of topic %q partition %d (%d to %d), taking %d",
		m.Asked, m.Topic, m.Partition, m.Start, m.End, m.To)
	if len(moves) > 1 {
		note += fmt.Sprintf("; so for %d more partition", len(moves)-1)
	}
	if len(moves) > 2 {
		note += "s"
	}
	return note
}

// OffsetOutside is OutsideLogs for one offset in several partitions of a topic.
func OffsetOutside(topic string, offset int64, starts, ends map[int32]int64) string {
	var moves []Move
	for _, p := range slices.Sorted(maps.Keys(ends)) {
		log := Bounds{Start: starts[p], End: ends[p], High: ends[p]}
		moves = append(moves, log.Move(topic, p, -1, Position{AtOffset, offset}))
	}
	return OutsideLogs(moves)
}

// Withheld counts the offsets from next on that an open transaction keeps from consumers with
// read_committed. The brokers' lag counts them, and that of the SDK does not. Ask for High before
// End: otherwise records that arrive in between look like an open transaction.
func (b Bounds) Withheld(next int64) int64 { return max(b.High-max(b.End, next), 0) }
