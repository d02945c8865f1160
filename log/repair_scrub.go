package log

import (
	"path/filepath"
	"sort"

	"github.com/millrace/millrace/segment"
)

// metadataFileCost is what a small file counts for Scrub's pace, in bytes.
const metadataFileCost = 4 << 10

// Scrub reads all files of the log, the segments from an offset on, and leaves what it finds to
// Heal (Options.Damaged, Health). pace is told of what was read, with the offset from which a
// later call would go on; it may wait, with no lock held, and its error ends the call. Frames and
// indexes do not stay in the page cache, see vfs.ReadOnce.
func (l *Log) Scrub(from segment.Offset, pace func(at segment.Offset, bytes int64) error) error {
	paced := func(at segment.Offset, bytes int64) error {
		if l.stopping.Load() {
			return ErrClosed
		}
		return pace(max(at, from), bytes)
	}
	small := func(name string) error {
		if err := paced(from, metadataFileCost); err != nil {
			return err
		}
		wrong, err := l.checkMetadataFile(name)
		if wrong != "" {
			l.suspect(name)
		}
		return err
	}
	for _, name := range []string{manifestName, checkpointName} {
		if err := small(name); err != nil {
			return err
		}
	}
	for end := l.NextOffset(); ; { // a log may grow faster than it is read
		v := l.viewAt(from)
		if err := small(segment.HeaderName(v.seg.base)); err != nil {
			return err
		}
		v.From, v.Pace = from, paced
		d, err := v.Run()
		if err != nil {
			return err
		}
		if !d.Sound() {
			l.suspect(segment.LogName(v.seg.base))
		}
		if v.Header.Seal == nil || v.End.Offset > end || v.End.Offset <= from {
			return nil
		}
		from = v.End.Offset
	}
}

// verifyView is a segment as it was at one moment.
type verifyView struct {
	segment.Verifier
	seg         *logSegment
	truncations uint64
}

// viewAt is the segment that holds an offset, or the first.
func (l *Log) viewAt(offset segment.Offset) verifyView {
	l.mu.RLock()
	p := l.segments[max(0, sort.Search(len(l.segments), func(n int) bool { return l.segments[n].base > offset })-1)]
	v := verifyView{seg: p, truncations: l.truncations,
		Verifier: segment.Verifier{FS: l.options.FS, Dir: l.options.Dir, Header: p.header, End: l.anchorLocked(p, l.end.index)}}
	l.mu.RUnlock()
	if v.Header.Seal != nil {
		v.End = v.Header.SealedEnd()
	} else if h := l.files.retain(p); h != nil {
		v.Indexed = h.reader.Indexed()
		l.files.release(h)
	}
	return v
}

// outdated reports whether more has happened to a segment since a view than appends.
func (l *Log) outdated(v *verifyView) bool {
	if v.seg == nil || l.files.isGone(v.seg) || !l.has(v.seg) {
		return true
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	return v.seg.header.Seal != v.Header.Seal || v.Header.Seal == nil && l.truncations != v.truncations
}

// Glance looks whether the last entry is in the file that has the segment's name. If somebody
// has removed or replaced that, appends and reads go on with the one that is open, and nothing
// else would tell before the next start. It costs one small read.
func (l *Log) Glance() {
	l.mu.RLock()
	last := l.entryLocked(l.end.index - 1)
	if last == nil || l.closed {
		l.mu.RUnlock()
		return
	}
	e, chain := *last, l.anchorLocked(last.seg, l.end.index).Chain
	l.mu.RUnlock()
	name := segment.LogName(e.seg.base)
	file, err := segment.OpenRemains(l.options.FS, filepath.Join(l.options.Dir, name))
	if err != nil {
		return
	}
	defer file.Close()
	header := make([]byte, segment.HeaderSize)
	if _, err := file.ReadAt(header, e.position); err == nil && segment.Chained(e.chain, header) != chain {
		l.suspect(name)
	}
}
