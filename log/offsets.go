package log

import (
	"errors"
	"io"
	"iter"
	"math"
	"sort"

	"github.com/millrace/millrace/segment"
)

// segmentView is one segment as a search sees it.
type segmentView struct {
	seg    *logSegment
	length int64
	max    int64          // at least its largest timestamp
	whole  bool           // sealed, and wholly between log start and limit: max is exact
	start  segment.Offset // the log start; the segment may begin before it
}

// views are the segments with records between the log start and an offset that may hold a
// timestamp of ts or later. No lock is held while one is looked into.
func (l *Log) views(ts int64, limit segment.Offset) iter.Seq[segmentView] {
	return func(yield func(segmentView) bool) {
		for v, ok := l.viewAfter(-1, ts, limit); ok && yield(v); {
			v, ok = l.viewAfter(v.seg.base, ts, limit)
		}
	}
}

// viewAfter is the first of views whose base offset is above base.
func (l *Log) viewAfter(base segment.Offset, ts int64, limit segment.Offset) (segmentView, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	first := sort.Search(len(l.segments), func(n int) bool {
		return l.segments[n].base > base && (n+1 == len(l.segments) || l.segments[n+1].newestBefore >= ts)
	})
	for _, p := range l.segments[first:] {
		if p.base >= limit {
			break
		}
		if l.boundsLocked(p).next <= l.start {
			continue // not removed yet
		}
		v := segmentView{seg: p, length: l.appliedLocked(p), max: math.MaxInt64, start: l.start}
		if seal := p.header.Seal; seal != nil {
			v.max = seal.MaxTimestamp
			v.whole = seal.Length == v.length && seal.NextOffset <= limit && p.base >= l.start
		}
		if v.max >= ts {
			return v, true
		}
	}
	return segmentView{}, false
}

// newestThrough is newestBefore of the segment that follows a sealed one.
func (p *logSegment) newestThrough() int64 { return max(p.newestBefore, p.header.Seal.MaxTimestamp) }

// OffsetForTime is the first record below limit whose timestamp (milliseconds) is
// not before ts: its offset and timestamp, and whether there is one. limit is the
// high watermark, or the last stable offset.
func (l *Log) OffsetForTime(ts int64, limit segment.Offset) (segment.Offset, int64, bool, error) {
	for {
		swaps := l.swaps.Load()
		offset, timestamp, found, err := l.offsetForTime(ts, limit)
		if !errors.Is(err, errTrimmed) && l.swaps.Load() == swaps {
			return offset, timestamp, found, err
		}
		// A segment went while it was looked into, or became part of one that was passed.
	}
}

func (l *Log) offsetForTime(ts int64, limit segment.Offset) (segment.Offset, int64, bool, error) {
	limit = min(limit, l.HighWatermark())
	for v := range l.views(ts, limit) {
		offset, timestamp, found, err := l.searchTime(v, ts, limit)
		if found || err != nil {
			return offset, timestamp, found, l.corruption(err)
		}
	}
	return 0, 0, false, nil
}

// searchTime is OffsetForTime in one segment.
func (l *Log) searchTime(v segmentView, ts int64, limit segment.Offset) (segment.Offset, int64, bool, error) {
	h, err := l.files.acquire(l, v.seg)
	if err != nil {
		return 0, 0, false, err
	}
	defer l.files.release(h)
	at, header, err := h.reader.Locate(v.length,
		func(e segment.IndexEntry) bool { return e.MaxTimestamp < ts || e.Offset <= v.start },
		func(c segment.Cursor, header segment.Header) bool {
			return c.Offset >= limit || candidate(header, ts, v.start)
		})
	if err == nil || errors.Is(err, io.EOF) { // a batch whose timestamp has rotted was passed
		if err := h.reader.Vouch(at, l.appliedAnchor(v.seg)); err != nil {
			return 0, 0, false, err
		}
	}
	for {
		if errors.Is(err, io.EOF) || err == nil && at.Offset >= limit {
			return 0, 0, false, nil
		}
		if err != nil {
			return 0, 0, false, err
		}
		var frame []byte
		if frame, _, err = h.reader.ReadFrame(at.Position, v.length); err != nil {
			return 0, 0, false, err
		}
		if offset, timestamp, found := recordAt(frame, header, ts, v.start); found {
			return offset, timestamp, true, nil
		}
		at.Position, at.Offset = at.Position+int64(header.FrameSize()), header.NextOffset()
		at, header, err = h.reader.LocateFrom(at, v.length, func(c segment.Cursor, header segment.Header) bool {
			return c.Offset >= limit || candidate(header, ts, v.start)
		})
	}
}

// candidate reports a batch that may hold a record of that time or later, at or
// behind the log start.
func candidate(header segment.Header, ts int64, start segment.Offset) bool {
	return header.Kind() == segment.KindRecords && header.MaxTimestamp >= ts && header.NextOffset() > start
}

// recordAt is the first such record of a candidate. There may be none where the log
// starts inside of the batch.
func recordAt(frame []byte, header segment.Header, ts int64, start segment.Offset) (offset segment.Offset, timestamp int64, found bool) {
	err := segment.Times(frame, func(o segment.Offset, t int64) bool {
		offset, timestamp, found = o, t, t >= ts && o >= start
		return !found
	})
	if err != nil { // it cannot be looked into: the batch as a whole
		return max(header.BaseOffset, start), header.MaxTimestamp, true
	}
	if found {
		return offset, timestamp, true
	}
	if header.BaseOffset < start {
		return 0, 0, false
	}
	return header.LastOffset(), header.MaxTimestamp, true
}

// MaxTimestamp is the record below limit with the largest timestamp, the first of
// them if there are several (KIP-734): its offset and timestamp in milliseconds,
// and whether there is one.
func (l *Log) MaxTimestamp(limit segment.Offset) (segment.Offset, int64, bool, error) {
	for {
		swaps := l.swaps.Load()
		offset, timestamp, found, err := l.maxTimestamp(limit)
		if !errors.Is(err, errTrimmed) && l.swaps.Load() == swaps {
			return offset, timestamp, found, err
		}
	}
}

func (l *Log) maxTimestamp(limit segment.Offset) (segment.Offset, int64, bool, error) {
	limit = min(limit, l.HighWatermark())
	newest, found := int64(0), false
	for v := range l.views(math.MinInt64, limit) {
		timestamp, ok := v.max, v.max >= 0
		if !v.whole {
			var err error
			if timestamp, ok, err = l.newest(v, limit); err != nil {
				return 0, 0, false, l.corruption(err)
			}
		}
		if ok && (!found || timestamp > newest) {
			newest, found = timestamp, true
		}
	}
	if !found {
		return 0, 0, false, nil
	}
	return l.offsetForTime(newest, limit)
}

// newest is the largest timestamp below limit in a segment that goes on behind it:
// the index has it up to its last entry below, the headers from there on.
func (l *Log) newest(v segmentView, limit segment.Offset) (timestamp int64, found bool, err error) {
	h, err := l.files.acquire(l, v.seg)
	if err != nil {
		return 0, false, err
	}
	defer l.files.release(h)
	if v.seg.base < v.start {
		return newestAfterStart(h.reader, v, limit)
	}
	at, _, err := h.reader.Locate(v.length,
		func(e segment.IndexEntry) bool { return e.Offset <= limit },
		func(c segment.Cursor, _ segment.Header) bool { return c.Offset >= limit })
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return at.MaxTimestamp, at.MaxTimestamp >= 0, err
}

// newestAfterStart is newest in a segment in which the log starts: the index counts what
// is before that too, so it goes through the headers behind it, and into the batch in
// which the log starts.
func newestAfterStart(r *segment.Reader, v segmentView, limit segment.Offset) (timestamp int64, found bool, err error) {
	timestamp = -1
	var straddles segment.Cursor
	_, _, err = r.Locate(v.length,
		func(e segment.IndexEntry) bool { return e.Offset <= v.start },
		func(c segment.Cursor, header segment.Header) bool {
			switch {
			case c.Offset >= limit:
				return true
			case header.Kind() != segment.KindRecords || header.NextOffset() <= v.start:
			case header.BaseOffset < v.start:
				straddles = c
			default:
				timestamp = max(timestamp, header.MaxTimestamp)
			}
			return false
		})
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, false, err
	}
	if straddles.Index > 0 {
		frame, _, err := r.ReadFrame(straddles.Position, v.length)
		if err != nil {
			return 0, false, err
		}
		_ = segment.Times(frame, func(o segment.Offset, t int64) bool { // what cannot be looked into has no say
			if o >= v.start {
				timestamp = max(timestamp, t)
			}
			return true
		})
	}
	return timestamp, timestamp >= 0, nil
}

// OffsetForTerm is the last term not above t, and where it ended: the first offset
// of the term after it, or the high watermark, whichever is lower. ok is false
// where the log knows no such term.
func (l *Log) OffsetForTerm(t segment.Term) (last segment.Term, end segment.Offset, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	end = l.highWatermark
	for n := len(l.terms) - 1; n >= 0; n-- {
		if l.terms[n].Term <= t {
			return l.terms[n].Term, end, true
		}
		end = min(l.terms[n].Offset, l.highWatermark)
	}
	return 0, 0, false
}

// TermAt is the term in which the record at an offset was written; behind the last record, the
// last term. ok is false where the log knows no such term.
func (l *Log) TermAt(offset segment.Offset) (term segment.Term, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := sort.Search(len(l.terms), func(n int) bool { return l.terms[n].Offset > offset })
	if n == 0 {
		return 0, false
	}
	return l.terms[n-1].Term, true
}
