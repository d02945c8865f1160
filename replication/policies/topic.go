package policies

import (
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// Topic is the part of a topic's configuration that its logs need.
type Topic struct {
	// SegmentBytes is the size in bytes at which a segment is rolled (segment.bytes).
	SegmentBytes int64
	// SegmentAge is the age at which a segment is rolled (segment.ms), or 0 for never.
	SegmentAge time.Duration
	// SegmentJitter is the most that is randomly subtracted from that age (segment.jitter.ms).
	SegmentJitter time.Duration
	// FlushInterval is the longest time from a record's acknowledgement to its sync
	// (millrace.durability=replicated and flush.ms). With 0 the sync comes first.
	FlushInterval time.Duration
	// Delete enables the removal of old records according to Retention (cleanup.policy).
	Delete bool
	// Retention says which records are kept (retention.ms and retention.bytes).
	Retention log.Retention
	// ReaderWait is 0 unless nobody has chosen Retention.Age. Records that a known reader has yet to
	// finish then stay up to this age.
	ReaderWait time.Duration
	// Compaction is nil unless the topic is compacted (cleanup.policy).
	Compaction *log.Compaction
	// Tombstones says how long those of an erasure stay, also in a keyed topic that is not compacted.
	Tombstones TombstoneWait
	// Local is nil unless the topic is tiered. It then says which records stay on the disks
	// (local.retention.ms and local.retention.bytes), and the archive applies Retention.
	Local *log.Retention
	// Importing lets Local go by timestamps alone, or years of records would have to fit on the disks.
	Importing bool
}

// TombstoneWait is the time that consumers get to read a tombstone.
type TombstoneWait struct {
	// Age is delete.retention.ms.
	Age time.Duration
	// ReaderWait is 0 unless nobody has chosen Age. A tombstone that a known reader has yet to finish then stays up to this age.
	ReaderWait time.Duration
}

// ExpiredLocally is log.Log.Expired for Local, which must not be nil.
func (p Topic) ExpiredLocally(l *log.Log, now time.Time, through segment.Index) (start segment.Offset, held bool) {
	if p.Importing {
		return l.ExpiredByTimestamp(*p.Local, now, through)
	}
	return l.Expired(*p.Local, now, through)
}

// WithoutAgeLimits returns the policy with only its limits of size, which need no clock.
func (p Topic) WithoutAgeLimits() Topic {
	p.Retention.Age = -1
	p.ReaderWait = 0
	if p.Local != nil {
		p.Local = &log.Retention{Age: -1, Bytes: p.Local.Bytes}
	}
	return p
}

// Unconditional returns the retention that waits for no reader.
func (p Topic) Unconditional() log.Retention {
	if p.ReaderWait == 0 {
		return p.Retention
	}
	return log.Retention{Age: p.ReaderWait, Bytes: p.Retention.Bytes}
}

// RollAge returns the lesser of SegmentAge and the retention by age, or false if there is neither.
func (p Topic) RollAge() (age time.Duration, limited bool) {
	expires := p.Delete && p.Retention.Age >= 0
	switch {
	case expires && p.SegmentAge > 0:
		return min(p.SegmentAge, p.Retention.Age), true
	case expires:
		return p.Retention.Age, true
	}
	return p.SegmentAge, p.SegmentAge > 0
}

// LogStart returns where a log starts under the policy. That is at most its high watermark.
func (p Topic) LogStart(l *log.Log, now time.Time, needed segment.Offset) segment.Offset {
	if !p.Delete {
		return l.StartOffset()
	}
	if p.Local != nil {
		expired, _ := p.ExpiredLocally(l, now, l.LastIndex())
		return max(l.StartOffset(), min(expired, needed))
	}

	start, _ := l.Expired(p.Unconditional(), now, l.LastIndex())
	if p.ReaderWait == 0 || needed <= start {
		return start
	}

	expired, _ := l.Expired(p.Retention, now, l.LastIndex())
	return min(expired, needed)
}

// LargestSegment returns SegmentBytes, or less if the policy limits the log's size on the disk.
func (p Topic) LargestSegment() int64 {
	limit := p.Retention.Bytes
	if p.Local != nil {
		limit = p.Local.Bytes
	}
	if !p.Delete || limit < 0 {
		return p.SegmentBytes
	}
	return min(p.SegmentBytes, SegmentFor(limit))
}

// Space is freed in whole segments, and the active one stays. So a segment is kept to an eighth of
// the room that its partition has, and whatever retention or a trim deletes is freed up to that
// eighth. Each replica decides for itself, as it does for segment.ms: replicas agree on entries, and
// need not agree on where their files end.

const (
	// segmentsPerRoom is how many segments fill a partition's room.
	segmentsPerRoom = 8
	// minSegmentBytes is the least that segment.bytes allows. Smaller segments cost too many syncs.
	minSegmentBytes = 1 << 20
)

// SegmentFor returns the segment size for a partition that may take so many bytes.
func SegmentFor(room int64) int64 { return max(room/segmentsPerRoom, minSegmentBytes) }
