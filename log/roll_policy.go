package log

import (
	"encoding/binary"
	"math/rand/v2"
	"time"
)

// Rolling says when the segment being written is closed and another begun.
type Rolling struct {
	// Bytes is its largest size; 1 GiB without, 2 GiB at most.
	Bytes int64
	// Age is how long after its first record it is closed, before the next append; 0: at no age.
	Age time.Duration
	// Jitter is the most that is taken off Age, at random for each segment, so that the partitions
	// of a topic do not all roll, and later expire, in the same moment; Kafka's segment.jitter.ms.
	Jitter time.Duration
}

// SetRolling replaces Options.SegmentBytes and SegmentAge of a log that is used, from its next
// append on. It returns at once.
func (l *Log) SetRolling(r Rolling) {
	r.Bytes = min(orDefault(max(r.Bytes, 0), defaultSegmentBytes), maxSegmentBytes)
	l.rolling.Store(&r)
}

// aged reports whether the segment being written has reached its age. One without a record
// cannot be closed.
func (l *Log) aged(now int64) bool {
	r, w := l.rolling.Load(), l.tail.writer
	first, _ := w.Appended()
	if r.Age <= 0 || first <= 0 || w.End().Offset == w.Header().BaseOffset {
		return false
	}
	age := r.Age
	if jitter := min(r.Jitter, r.Age); jitter > 0 {
		// Drawn from what names the segment, it is the same after a restart without being stored.
		partition := binary.BigEndian.Uint64(l.identity.TopicID[:]) + uint64(l.identity.Partition)
		age -= time.Duration(rand.NewPCG(partition, uint64(w.Header().BaseOffset)).Uint64() % uint64(jitter))
	}
	return now-first >= age.Milliseconds()
}
