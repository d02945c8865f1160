package log

import (
	"fmt"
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

// TimestampAt returns the timestamp, in milliseconds, of the first record that a consumer at offset
// from would get, or -1 if there is no such record or it has no timestamp. For a recent batch that
// spans less than a second it uses the batch's first timestamp and opens no file. Otherwise it
// reads like Read, with the same errors.
func (l *Log) TimestampAt(from segment.Offset) (int64, error) {
	if timestamp, known := l.recentTimestamp(from); known {
		return timestamp, nil
	}
	for end := l.HighWatermark(); from < end; {
		slice, err := l.Read(from, end, 1, true)
		if err != nil {
			return -1, err
		}
		timestamp, found, err := slice.timestampAt(from)
		slice.Release()
		if found || err != nil || slice.Next <= from {
			return timestamp, err
		}
		from = slice.Next // compaction removed the rest of that batch
	}
	return -1, nil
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

// recentTimestamp looks the timestamp up in the entries in memory.
func (l *Log) recentTimestamp(from segment.Offset) (timestamp int64, known bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := sort.Search(len(l.entries), func(n int) bool { return l.entries[n].next > from })
	if n == len(l.entries) || from < l.start || from >= l.highWatermark {
		return -1, false
	}
	e := &l.entries[n]
	return e.batch.timestamp - int64(e.spread), e.kind == segment.KindRecords && e.base <= from && e.spread < wideSpread
}

// timestampAt returns the timestamp of the slice's first record at or after an offset.
func (s *Slice) timestampAt(from segment.Offset) (timestamp int64, found bool, err error) {
	frames := s.Bytes
	if s.File != nil {
		frames = make([]byte, s.Length)
		if _, err := s.File.ReadAt(frames, s.Position); err != nil {
			return -1, false, fmt.Errorf("read the batch at offset %d: %w", s.First, err)
		}
	}
	for len(frames) > 0 {
		h, err := segment.DecodeHeader(frames)
		if err != nil {
			return -1, false, err
		}
		size := min(h.FrameSize(), len(frames))
		if timestamp, found := timestampIn(frames[:size], h, from); found {
			return timestamp, true, nil
		}
		frames = frames[size:]
	}
	return -1, false, nil
}

// timestampIn is timestampAt for one batch. If the records cannot be decoded, it returns the
// batch's largest timestamp.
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
