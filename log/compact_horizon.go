package log

import (
	"sort"
	"time"

	"github.com/millrace/millrace/segment"
)

// Compaction says when a log is compacted, and what stays.
type Compaction struct {
	// DirtyRatio is the share of bytes that were never compacted, among those that may be, at
	// which it is done; min.cleanable.dirty.ratio.
	DirtyRatio float64
	// MinLag is how old a segment must be, by the rule of Expired; min.compaction.lag.ms.
	MinLag time.Duration
	// MaxLag is how long after its append a record makes compaction due whatever the ratio,
	// and has its segment closed for it; max.compaction.lag.ms. 0: never.
	MaxLag time.Duration
	// DeleteRetention is how long a tombstone stays once what it deletes is removed;
	// delete.retention.ms.
	DeleteRetention time.Duration
	// RollBytes has the segment being written closed once it has so many bytes, and more than
	// all others together: the size of the log then follows the number of its keys. 0: never.
	RollBytes int64
	// MergeBytes is the size in bytes up to which neighbouring segments become one.
	MergeBytes int64
	// MergeSpan bounds the time between the first and the last append of segments that become
	// one, for retention, which goes by the last. 0: no bound.
	MergeSpan time.Duration
}

// cleanableRange is what may be compacted: segments at the front of the log.
type cleanableRange struct {
	segments []*logSegment
	// clean is the offset below which each key has one record, end is behind the parts.
	clean, end segment.Offset
	// due says that what lies between the two is worth the work.
	due bool
}

// cleanTo is the offset up to which a segment is clean, see segment.Compacted.
func (p *logSegment) cleanTo() segment.Offset {
	if p.compacted {
		return p.header.Compacted.Clean
	}
	return p.base
}

// cleanableLocked is what may be compacted under a horizon. The entry applied last lies in a
// later segment, so no cut opens one of these again. (Once there are transactions, it ends
// at the last stable offset too.)
func (l *Log) cleanableLocked(c Compaction, now time.Time, horizon segment.Index) cleanableRange {
	b := cleanableRange{clean: l.segments[0].base, end: l.segments[0].base}
	var total, dirty int64
	appends := l.appendTimes(now)
	for n, p := range l.segments[:len(l.segments)-1] {
		at := l.boundsLocked(p)
		if c.MinLag > 0 {
			at.times.last = l.lastAppendLocked(n, &appends)
			appends.earlier = max(appends.earlier, at.times.last)
		}
		if !p.compacted && (at.last > horizon || c.MinLag > 0 && !at.times.expired(c.MinLag, now)) {
			break
		}
		if b.clean == p.base {
			b.clean = p.cleanTo()
		}
		b.segments, b.end = l.segments[:n+1:n+1], at.next
		total += l.lengthLocked(p)
		if b.clean < at.next {
			dirty += l.lengthLocked(p)
			b.due = b.due || c.overdue(at.times, now)
		}
	}
	b.due = b.due || dirty > 0 && float64(dirty) >= c.DirtyRatio*float64(total)
	return b
}

// overdue reports whether a segment's first record has waited for MaxLag, or nobody can tell
// because the clock of its append was ahead.
func (c Compaction) overdue(t times, now time.Time) bool {
	age := now.UnixMilli() - t.first
	return c.MaxLag > 0 && (age >= c.MaxLag.Milliseconds() || age < -clockSlack)
}

// NextHorizon is the horizon for a leader to propose whose group holds the log up to an entry;
// false if it would achieve nothing. Nothing is read from the disk.
func (l *Log) NextHorizon(c Compaction, now time.Time, through segment.Index) (segment.Horizon, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	last, sealed := l.segments[len(l.segments)-1], int64(0)
	for _, p := range l.segments[:len(l.segments)-1] {
		sealed += l.lengthLocked(p)
	}
	blank := l.end.offset == last.base
	large := c.RollBytes > 0 && l.end.position >= max(c.RollBytes, sealed)
	// While a member lacks what was closed before, closing more only makes more files.
	roll := !blank && through+1 >= last.index && (large || c.overdue(l.written, now))
	b := l.cleanableLocked(c, now, through)
	frees := b.due && b.segments[len(b.segments)-1].header.Seal.LastIndex > l.horizon
	// Where this replica has just begun a segment, by its own clock, the others may not have.
	return segment.Horizon{Through: through, Roll: roll || blank}, roll || frees
}

// compactedPrefix is how many segments there are up to the last compacted one.
func compactedPrefix(segments []*logSegment) int {
	n := len(segments)
	for n > 0 && !segments[n-1].compacted {
		n--
	}
	return n
}

// ReplayBase is the last entry that was trimmed or compacted: all behind it can be read as
// entries. A replica that lacks it has to be seeded.
func (l *Log) ReplayBase() segment.Index {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return max(l.segments[0].index-1, l.compacted)
}

// TermOf is the term of an entry, also of one that was trimmed or compacted; false if that is
// not known.
func (l *Log) TermOf(i segment.Index) (segment.Term, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := sort.Search(len(l.terms), func(n int) bool { return l.terms[n].Index > i })
	if n == 0 || i >= l.end.index {
		return 0, false
	}
	return l.terms[n-1].Term, true
}

// findCompacted is find in a compacted segment. Its last entry answers as the base of a log
// does, for raft, which asks for the entry before those that it sends.
func findCompacted(p *logSegment, i segment.Index) (EntryInfo, location, error) {
	seal := p.header.Seal
	if i != seal.LastIndex {
		return EntryInfo{}, location{}, ErrNotFound
	}
	return EntryInfo{Index: i, Term: seal.LastTerm, Kind: segment.KindNoop, Base: seal.NextOffset, Next: seal.NextOffset}, location{seg: p}, nil
}
