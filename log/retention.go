package log

import (
	"errors"
	"io"
	"time"

	"github.com/millrace/millrace/segment"
)

// times are what is known of the times in the segment being written, in milliseconds
// since 1970.
type times struct {
	max         int64 // largest record timestamp, -1 without records
	first, last int64 // wall clock at the first and last append of a record; 0: none yet
}

func timesOf(w *segment.Writer) times {
	first, last := w.Appended()
	return times{max: w.End().MaxTimestamp, first: first, last: last}
}

// recoverTimes finds out when records were appended to the segment being written, which
// only a seal says: last is when its file was changed, or now, never too early, though
// maybe too late: a no-op changed it too. A clock that is behind when a machine boots
// must not make it old. first is the time of its first record, but neither before the
// segment before it ended nor after last.
func (l *Log) recoverTimes() error {
	w := l.tail.writer
	if first, _ := w.Appended(); first == 0 && w.End().Offset > w.Header().BaseOffset {
		last := l.end.seg.modified
		if last <= 0 {
			last = l.options.Clock()
		}
		record, err := firstTimestamp(w)
		if isLocalCorruption(l.corruption(err)) { // no reason not to start
			record = -1
		} else if err != nil {
			return err
		}
		if n := len(l.segments); n > 1 {
			record = max(record, l.segments[n-2].header.Seal.LastAppend)
		}
		if record < 0 {
			record = last
		}
		w.SetAppended(max(1, min(record, last)), max(1, last))
	}
	l.written = timesOf(w)
	return nil
}

// firstTimestamp is the largest timestamp in a segment's first batch of records, -1
// without one.
func firstTimestamp(w *segment.Writer) (int64, error) {
	if w.End().Offset == w.Header().BaseOffset {
		return -1, nil
	}
	_, h, err := w.Reader().LocateFrom(w.Header().Start(), w.End().Position,
		func(_ segment.Cursor, h segment.Header) bool { return h.Kind() == segment.KindRecords })
	if errors.Is(err, io.EOF) {
		return -1, nil
	}
	return h.MaxTimestamp, err
}

// Retention says which records a log keeps.
type Retention struct {
	// Age is how old a segment becomes; negative: for ever.
	Age time.Duration
	// Bytes is how large the log stays, in bytes of frames; negative: no limit.
	Bytes int64
}

// Expired is the log start that a retention asks for: the offset behind the last of
// the segments at the front that have expired, the current start where none has. A
// segment has expired
//   - by age, when its largest record timestamp and its last append of a record are
//     both older than that. A timestamp that is in the future counts as the append:
//     clients may send any time, 1970 and 2100 included, and one record must neither
//     remove its segment at once nor keep it for ever. The clock of an append may have
//     been wrong too, see lastAppendLocked;
//   - by size, when the log without it still has that many bytes.
//
// Segments with entries above through, which not every member of the group has
// acknowledged, stay; held says that this kept one. Nothing is read from the disk.
func (l *Log) Expired(r Retention, now time.Time, through segment.Index) (start segment.Offset, held bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	start = l.start
	spare := -r.Bytes // what is there beyond what is to be kept
	for _, p := range l.segments {
		if l.boundsLocked(p).next > start {
			spare += l.lengthLocked(p)
		}
	}
	appends := l.appendTimes(now)
	for n, p := range l.segments {
		b := l.boundsLocked(p)
		b.times.last = l.lastAppendLocked(n, &appends)
		appends.earlier = max(appends.earlier, b.times.last)
		if b.next <= start {
			continue
		}
		size := l.lengthLocked(p)
		bySize := r.Bytes >= 0 && spare >= size
		if !bySize && !b.times.expired(r.Age, now) {
			return start, false
		}
		if b.last > through || b.next > l.highWatermark {
			return start, true
		}
		start, spare = b.next, spare-size
	}
	return start, false
}

// clockSlack is how far a clock may step back, in milliseconds, and still be believed.
const clockSlack = int64(time.Hour / time.Millisecond)

// clockUnset is 2020, in milliseconds: a clock that says less was never set. Its appends cannot
// be told by the segments before them alone, since those expire.
const clockUnset = 1_577_836_800_000

// appendTimes is what a pass over the segments, from the first on, knows of their append times.
type appendTimes struct {
	now     int64
	apart   int64 // Options.Clock minus Options.Elapsed
	earlier int64 // the last append before
	// doubted: no segment before this one has a first append that is of use any more. Without
	// it thousands of wrong times would each look at all others, while appends wait.
	doubted int
}

func (l *Log) appendTimes(now time.Time) appendTimes {
	return appendTimes{now: now.UnixMilli(), apart: l.options.Clock() - l.options.Elapsed()}
}

// lastAppendLocked is when a segment was appended to last, at the latest. A time in the
// future, before that of an earlier segment, or from before the clock was set, is wrong; then
// it is the first append to a later segment that can be believed, or now. Of an append since the
// log was opened the monotonic clock tells, if the wall clock has leapt forward since.
func (l *Log) lastAppendLocked(n int, t *appendTimes) int64 {
	believed := func(at int64) bool {
		return at >= t.earlier-clockSlack && at <= t.now && (at >= clockUnset || t.now < clockUnset)
	}
	last := l.boundsLocked(l.segments[n]).times.last
	if at := l.segments[n].appended.Load(); at != 0 && at+t.apart > last+clockSlack {
		last = min(at+t.apart, t.now)
	}
	if believed(last) {
		return last
	}
	for t.doubted = max(t.doubted, n+1); t.doubted < len(l.segments); t.doubted++ {
		if first := l.boundsLocked(l.segments[t.doubted]).times.first; first > 0 && believed(first) {
			return first
		}
	}
	return t.now
}

// bounds are the end of a segment, and its times.
type bounds struct {
	next  segment.Offset
	last  segment.Index
	times times
}

// boundsLocked are those of a segment, from memory.
func (l *Log) boundsLocked(p *logSegment) bounds {
	if seal := p.header.Seal; seal != nil && p != l.segments[len(l.segments)-1] {
		return bounds{seal.NextOffset, seal.LastIndex, times{max: seal.MaxTimestamp, first: seal.FirstAppend, last: seal.LastAppend}}
	}
	return bounds{l.end.offset, l.end.index - 1, l.written}
}

// expired is the rule of age.
func (t times) expired(age time.Duration, now time.Time) bool {
	if age < 0 {
		return false
	}
	newest := t.last
	if t.max <= now.UnixMilli() {
		newest = max(newest, t.max)
	}
	return now.UnixMilli()-newest > age.Milliseconds()
}

// Trimmable reports whether a trim through an entry would free the space of segments
// that are wholly below the log start, which earlier trims had to leave.
func (l *Log) Trimmable(through segment.Index) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	first := l.segments[0]
	seal := first.header.Seal
	return len(l.segments) > 1 && seal != nil && seal.NextOffset <= l.start &&
		seal.LastIndex > l.through && seal.LastIndex <= min(through, l.applied)
}
