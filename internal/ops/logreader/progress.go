package logreader

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This file serves a reader that stores its own position. It notices a partition that has lost records which
// were read, and has grown again past that position: it reads once more from the last record up to the position,
// and must find what was there before.

// LastRecord identifies a record, so that a partition which has another one at its offset is noticed.
type LastRecord struct {
	Offset   int64  `json:"offset"`
	Checksum uint32 `json:"crc"`
	// An erased record has no checksum. Term is then that of its order: a record of a later term is another one.
	IsErased bool  `json:"erased,omitempty"`
	Term     int32 `json:"term,omitempty"`
}

// Identify returns the identity of a record by its key and value.
func Identify(r *kgo.Record) LastRecord {
	ofKey := crc32.ChecksumIEEE(r.Key)
	return LastRecord{Offset: r.Offset, Checksum: crc32.Update(ofKey, crc32.IEEETable, r.Value)}
}

// OtherRecordError says that a partition has something else at an offset than was read there.
type OtherRecordError struct {
	Partition int32
	Offset    int64
}

// Error names the place.
func (e *OtherRecordError) Error() string {
	return fmt.Sprintf("partition %d has another record at offset %d", e.Partition, e.Offset)
}

// Progress is how far a partition has been taken from a [Reader]. Its methods do no I/O.
type Progress struct {
	Cursor *Cursor
	// Next is the first offset that Accept has not returned.
	Next int64
	// Last is the last record before Next. It is nil if there was none, or a gap has followed it.
	Last *LastRecord
	// IsAtEnd says that the last fetch has brought all that can be read.
	IsAtEnd bool
	// CompleteAt is a time at which the partition had no record from Next on, or else when the reading began.
	CompleteAt time.Time

	identify func(*kgo.Record) LastRecord
	// The partition ended at goal at the time goalSeen. Once that offset is read, the time becomes CompleteAt.
	goal     int64
	goalSeen time.Time
}

// NewProgress begins at a cursor that has yet to be added. last may be nil, and comes from identify.
func NewProgress(cursor *Cursor, last *LastRecord, identify func(*kgo.Record) LastRecord, now time.Time) *Progress {
	p := &Progress{Cursor: cursor, Next: cursor.Next, CompleteAt: now, identify: identify, goalSeen: now}
	p.setLast(last)
	return p
}

// setLast replaces the last record, from which the reader begins each comparison.
func (p *Progress) setLast(last *LastRecord) {
	p.Last = last

	p.Cursor.RereadFrom = nil
	if last != nil {
		p.Cursor.RereadFrom = &last.Offset
	}
}

// Accept returns the records of a fetch that are new, and moves past them. Its error is an [*OtherRecordError].
func (p *Progress) Accept(fetched Result) ([]*kgo.Record, error) {
	if p.Last != nil && fetched.From == p.Last.Offset && fetched.BeginsUncommitted {
		// Compaction would have left nothing there, which a mirror may fill with an inert marker.
		return nil, &OtherRecordError{p.Cursor.Partition, fetched.From}
	}

	records, err := p.withoutKnown(fetched.Records)
	if err != nil {
		return nil, err
	}

	p.IsAtEnd = fetched.Next >= fetched.Stable
	p.Next = max(p.Next, fetched.Next)
	if len(records) > 0 {
		p.setLast(new(p.identify(records[len(records)-1])))
	}

	p.noteEnd(fetched.HighWatermark, fetched.At)
	return records, nil
}

// withoutKnown drops the records before Next. From the last record on, which may be compacted away by now,
// there was no other, so any other shows another history.
func (p *Progress) withoutKnown(records []*kgo.Record) ([]*kgo.Record, error) {
	for len(records) > 0 && records[0].Offset < p.Next {
		if !p.isLast(records[0]) {
			return nil, &OtherRecordError{p.Cursor.Partition, records[0].Offset}
		}
		records = records[1:]
	}
	return records, nil
}

// isLast reports whether a record is the last one. A replica may still have that after it was erased elsewhere.
func (p *Progress) isLast(r *kgo.Record) bool {
	if p.Last.IsErased {
		return r.Offset == p.Last.Offset && r.LeaderEpoch <= p.Last.Term
	}
	return p.identify(r) == *p.Last
}

// noteEnd moves CompleteAt. It goes by an earlier end, since under load a read may never reach the present one.
func (p *Progress) noteEnd(end int64, now time.Time) {
	if p.Next >= p.goal {
		p.CompleteAt = p.goalSeen
		p.goal = end
		p.goalSeen = now
	}
	if p.Next >= end {
		p.CompleteAt = now
	}
}

// SkipTo goes on at the partition's start, which retention has moved past the cursor. It reports whether that
// leaves offsets unread.
func (p *Progress) SkipTo(start int64) (isGap bool) {
	p.IsAtEnd = false
	if start <= p.Next {
		return false
	}

	p.Next = start
	p.setLast(nil)
	return true
}

// outageAfter is how long a partition may fail, as during an election, before that counts as an outage.
const outageAfter = 5 * time.Second

// HasOutage reports whether the partition has failed for longer than an election takes.
func (p *Progress) HasOutage() bool {
	return p.Cursor.Failure != nil && p.Cursor.Failure.Duration() >= outageAfter
}
