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

// views yields the segments with records between the log start and limit that may hold a timestamp
// of ts or later. No lock is held during a yield.
func (l *Log) views(ts int64, limit segment.Offset) iter.Seq[segmentView] {
	return func(yield func(segmentView) bool) {
		for v, ok := l.viewAfter(-1, ts, limit); ok && yield(v); {
			v, ok = l.viewAfter(v.seg.base, ts, limit)
		}
	}
}

// viewAfter returns the first segment of views whose base offset is above base.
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

// newestThrough returns the newestBefore value for the segment after this sealed one.
func (p *logSegment) newestThrough() int64 { return max(p.newestBefore, p.header.Seal.MaxTimestamp) }

// OffsetForTime returns the offset and timestamp of the first record below limit whose timestamp,
// in milliseconds, is at least ts, and whether there is one. limit is the high watermark or the
// last stable offset.
func (l *Log) OffsetForTime(ts int64, limit segment.Offset) (segment.Offset, int64, bool, error) {
	for {
		swaps := l.swaps.Load()
		offset, timestamp, found, err := l.offsetForTime(ts, limit)
		if !errors.Is(err, errTrimmed) && l.swaps.Load() == swaps {
			return offset, timestamp, found, err
		}
		// A segment was removed during the search, or merged into one that was already passed.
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
	if err == nil || errors.Is(err, io.EOF) {
		// A batch with a corrupt timestamp may have been skipped.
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

// candidate reports whether a batch may hold a record at or after both ts and the log start.
func candidate(header segment.Header, ts int64, start segment.Offset) bool {
	return header.Kind() == segment.KindRecords && header.MaxTimestamp >= ts && header.NextOffset() > start
}

// recordAt returns the first such record of a candidate. There may be none if the log starts inside
// the batch.
func recordAt(frame []byte, header segment.Header, ts int64, start segment.Offset) (offset segment.Offset, timestamp int64, found bool) {
	err := segment.Times(frame, func(o segment.Offset, t int64) bool {
		offset, timestamp, found = o, t, t >= ts && o >= start
		return !found
	})
	if err != nil { // undecodable: use the batch as a whole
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

// MaxTimestamp returns the offset and timestamp, in milliseconds, of the record below limit with
// the largest timestamp, and whether there is one. Of several, it returns the first (KIP-734).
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

// newest returns the largest timestamp below limit in a segment that extends past limit. The index
// has it up to its last entry below limit, and frame headers give the rest.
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

// newestAfterStart is newest for the segment that contains the log start. The index also covers the
// records before the start, so it walks the headers instead, and decodes the batch that straddles
// the start.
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
		_ = segment.Times(frame, func(o segment.Offset, t int64) bool {
			// An undecodable batch is ignored.
			if o >= v.start {
				timestamp = max(timestamp, t)
			}
			return true
		})
	}
	return timestamp, timestamp >= 0, nil
}

// OffsetForTerm returns the last term not above t, and its end offset: the first offset of the next
// term or the high watermark, whichever is lower. ok is false if the log knows no such term.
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

// TermAt returns the term in which the record at an offset was written, or the last term for an
// offset past the last record. ok is false if the log knows no such term.
func (l *Log) TermAt(offset segment.Offset) (term segment.Term, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := sort.Search(len(l.terms), func(n int) bool { return l.terms[n].Offset > offset })
	if n == 0 {
		return 0, false
	}
	return l.terms[n-1].Term, true
}
