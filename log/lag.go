package log

import (
	"slices"
	"sort"

	"github.com/millrace/millrace/segment"
)

// RecordsBehind returns the number of offsets after entry i. It never reads the disk: for an entry
// that is not in memory it estimates, assuming entries with equal record counts.
func (l *Log) RecordsBehind(i segment.Index) int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	i++ // the first entry that counts
	if i >= l.end.index {
		return 0
	}
	if e := l.entryLocked(i); e != nil {
		return int64(l.end.offset - e.base)
	}
	n := sort.Search(len(l.segments), func(n int) bool { return l.segments[n].index > i })
	if n == 0 {
		return int64(l.end.offset - l.segments[0].base)
	}
	before, after := l.segments[n-1], l.end
	if e := l.entryLocked(l.firstEntry); e != nil {
		after = logPosition{index: l.firstEntry, offset: e.base}
	}
	if n < len(l.segments) && l.segments[n].index < after.index {
		after = logPosition{index: l.segments[n].index, offset: l.segments[n].base}
	}
	between := float64(after.offset-before.base) * float64(after.index-i) / float64(after.index-before.index)
	return int64(l.end.offset-after.offset) + int64(between)
}

// TimestampAt is FirstRecord's timestamp, or -1 if there is no such record.
func (l *Log) TimestampAt(from segment.Offset) (int64, error) {
	timestamp, _, err := l.FirstRecord(from)
	return timestamp, err
}

// maxSkipped bounds the markers and aborted batches that FirstRecord passes. The next batch then
// counts as records, whatever it is.
const maxSkipped = 256

// FirstRecord reports whether a read_committed consumer at offset from would get a record now, and
// returns that record's timestamp in milliseconds, or -1 without one. For a recent batch that spans
// less than a second it uses the batch's first timestamp and opens no file. Otherwise it reads like
// Read, with the same errors.
func (l *Log) FirstRecord(from segment.Offset) (timestamp int64, found bool, err error) {
	_, end := l.Watermarks()
	for skipped := 0; from < end; {
		b, known := l.recentBatch(from)
		if !known {
			if b, err = l.storedBatch(from, end); err != nil {
				return -1, false, err
			}
		}
		if b.found && (!b.hidden || skipped == maxSkipped) {
			return b.timestamp, true, nil
		}
		if b.next <= from {
			break
		}
		if from = b.next; b.found {
			skipped++
		}
	}
	return -1, false, nil
}

// batchAt is what a batch holds from some offset on.
type batchAt struct {
	found     bool // whether compaction has left a record there
	hidden    bool // a marker, or aborted
	timestamp int64
	next      segment.Offset
}

// abortsProducer reports whether one of the transactions is a producer's.
func abortsProducer(aborted []segment.AbortedTransaction, id int64) bool {
	return slices.ContainsFunc(aborted, func(a segment.AbortedTransaction) bool { return a.ProducerID == id })
}

// storedBatch reads the batch at an offset.
func (l *Log) storedBatch(from, limit segment.Offset) (b batchAt, err error) {
	slice, aborted, err := l.ReadCommitted(from, limit, 1, true)
	if err != nil || slice.Length == 0 {
		return b, err
	}
	defer slice.Release()
	frame, err := slice.Load()
	if err != nil {
		return b, err
	}
	h, err := segment.DecodeHeader(frame)
	if err != nil {
		return b, err
	}
	filter := abortFilter{ahead: aborted}
	b.next, b.hidden = h.NextOffset(), h.Attributes.Control() || filter.hides(h)
	b.timestamp, b.found = timestampIn(frame[:min(h.FrameSize(), len(frame))], h, from)
	return b, nil
}

// wideSpread is the timestamp spread, in milliseconds, from which a batch's records are decoded.
const wideSpread = 1000

// spreadOf returns a batch's largest timestamp minus its first, capped at wideSpread so that it
// fits into the padding of an entry.
func spreadOf(h segment.Header) uint16 {
	if h.Attributes.LogAppendTime() {
		return 0
	}
	return uint16(min(uint64(h.MaxTimestamp-h.BaseTimestamp), wideSpread))
}

// recentBatch looks the batch at an offset up in the entries in memory.
func (l *Log) recentBatch(from segment.Offset) (b batchAt, known bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := sort.Search(len(l.entries), func(n int) bool { return l.entries[n].next > from })
	if n == len(l.entries) || from < l.start {
		return b, false
	}
	e := &l.entries[n]
	b = batchAt{found: true, timestamp: e.batch.timestamp - int64(e.spread), next: e.next}
	b.hidden = e.batch.marker != nil || e.batch.transactional && abortsProducer(l.abortedLocked(e.base, e.next), e.batch.id)
	return b, e.kind == segment.KindRecords && e.base <= from && e.spread < wideSpread
}

// timestampIn returns the timestamp of a batch's first record at or after an offset. If the records
// cannot be decoded, it returns the batch's largest timestamp.
func timestampIn(frame []byte, h segment.Header, from segment.Offset) (timestamp int64, found bool) {
	timestamp = -1
	err := segment.Times(frame, func(offset segment.Offset, at int64) bool {
		if found = offset >= from; found {
			timestamp = at
		}
		return !found
	})
	if err != nil {
		return h.MaxTimestamp, true
	}
	return timestamp, found
}
