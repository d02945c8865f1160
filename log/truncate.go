package log

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/segment"
)

// TruncateSuffix takes the entries from an index on out of the log. Readers, Info,
// ReadEntries and the tail cache see that at once; on the disk the next Commit
// does it, in one step with what it appends. Until then, a crash brings the
// entries back. An index that is applied, or known to be committed, is
// ErrCommitted; one behind the end does nothing. Not while an append is open.
func (l *Log) TruncateSuffix(first segment.Index) error {
	l.append.Lock()
	defer l.append.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if known := max(l.applied, l.committed); first <= known {
		return fmt.Errorf("%w: entry %d of the %d known", ErrCommitted, first, known)
	}
	if first >= l.end.index {
		return nil
	}
	var gone []cacheKey
	for i := first; i < l.end.index; i++ {
		gone = append(gone, cacheKey{log: l, index: i, term: l.entryLocked(i).term})
	}
	l.options.Cache.remove(gone)
	l.truncateLocked(first)
	l.tail.truncatePending = true
	return nil
}

// NoteCommitted tells the log that everything up to an entry is committed, which
// it then refuses to cut. Apply says so as well.
func (l *Log) NoteCommitted(i segment.Index) {
	l.mu.Lock()
	l.committed = max(l.committed, min(i, l.end.index-1))
	l.mu.Unlock()
}

// truncateLocked makes an unapplied entry the one behind the end.
func (l *Log) truncateLocked(first segment.Index) {
	l.truncations++
	end := l.appliedAt
	if first > l.applied+1 {
		before := l.entryLocked(first - 1)
		end = logPosition{
			seg: before.seg, position: before.position + int64(before.size), index: first, offset: before.next, term: before.term,
		}
	}
	end.chain = l.anchorLocked(end.seg, first).Chain
	l.end = end
	keep := l.entries[:first-l.firstEntry]
	clear(l.entries[len(keep):])
	l.entries = keep
	for n := len(l.segments); n > 1 && l.segments[n-1] != l.end.seg; n-- {
		l.segments = l.segments[: n-1 : n-1]
	}
	for n := len(l.terms); n > 0 && l.terms[n-1].Index >= first; n-- {
		l.terms = l.terms[: n-1 : n-1]
	}
	for n := len(l.configurations); n > 0 && l.configurations[n-1].index >= first; n-- {
		l.configurations = l.configurations[: n-1 : n-1]
	}
	l.producers.reset(l.unappliedLocked())
}

// truncateFiles brings the files in line with the log. The package comment has the order
// and what a crash leaves. After ErrNoSpace it is still to be made.
func (l *Log) truncateFiles() error {
	l.mu.RLock()
	to := l.end
	l.mu.RUnlock()
	t := &l.tail
	if t.chain[len(t.chain)-1] != to.seg {
		if err := l.dropSegments(to.seg); err != nil {
			return err
		}
	}
	if t.writer == nil || to.seg.sealed.Load() {
		if err := l.reopen(to); err != nil {
			return err
		}
	} else if err := l.truncateActive(to); err != nil {
		return err
	}
	if t.writer.End().Chain != to.chain { // later index entries would vouch for the damage
		return l.corruption(corruptFileError(segment.LogName(to.seg.base), "the frames before a cut do not fit the chained checksum"))
	}
	t.truncatePending = false
	return nil
}

// failTruncate is fail for a cut, which has to read what it keeps. Damage there is the end of this
// replica, not of the process.
func (l *Log) failTruncate(op string, err error) error {
	if errors.As(err, new(*segment.DamageError)) {
		return l.corruption(err)
	}
	return l.fail(op, err)
}

// truncateActive cuts within the segment being written.
func (l *Log) truncateActive(to logPosition) error {
	w := l.tail.writer
	cursor := w.End()
	if cursor.Position != to.position {
		var err error
		if cursor, err = w.CursorAt(to.position, to.term); err != nil {
			return l.failTruncate("cut segment", err)
		}
	}
	if err := w.Cut(cursor); err != nil {
		return l.fail("cut segment", err)
	}
	return nil
}

// dropSegments takes the segments behind one out of the manifest and removes their
// files.
func (l *Log) dropSegments(last *logSegment) error {
	t := &l.tail
	keep := len(t.chain)
	for t.chain[keep-1] != last {
		keep--
	}
	gone := t.chain[keep:]
	dropped := append([]segment.Offset(nil), t.dropped...)
	for _, p := range gone {
		dropped = append(dropped, p.base)
	}
	if err := l.writeSegmentList(t.chain[:keep], dropped); err != nil {
		return err
	}
	t.chain, t.dropped = t.chain[:keep:keep], dropped
	if t.handle != nil {
		l.files.releaseWriter(t.handle)
	}
	t.writer, t.handle = nil, nil
	for _, p := range gone {
		l.files.drop(p)
		if err := segment.Remove(l.options.FS, l.options.Dir, p.base); err != nil {
			return l.fail("remove cut segments", err)
		}
	}
	return nil // a removal that a crash undoes is made again by Open, the manifest says so
}

// reopen makes a sealed segment the one being written again, cut at a place.
func (l *Log) reopen(to logPosition) error {
	// Nobody opens it meanwhile: an index that is shorter than the seal says would
	// be made anew under the writer's feet.
	to.seg.opening.Lock()
	defer to.seg.opening.Unlock()
	header, err := segment.ReadHeader(l.options.FS, l.options.Dir, to.seg.base)
	if errors.Is(err, segment.ErrFormat) {
		err = corruptFileError(segment.HeaderName(to.seg.base), err.Error())
	}
	if err != nil {
		return l.failTruncate("open segment again", asNoSpace(err))
	}
	if header.Seal == nil { // taken off by a try that had no space or descriptor for the rest
		header.Seal = to.seg.header.Seal
	}
	w, err := segment.Reopen(l.files.writing(l.options.FS), l.options.Dir, header, to.position, to.term)
	if err != nil {
		return l.failTruncate("open segment again", asNoSpace(err))
	}
	if l.tail.handle != nil {
		l.files.releaseWriter(l.tail.handle)
	}
	l.files.drop(to.seg) // what readers of the sealed segment know of its end is void
	l.tail.writer, l.tail.handle = w, l.files.adopt(to.seg, w.Reader())
	l.mu.Lock()
	to.seg.header = w.Header()
	l.mu.Unlock()
	to.seg.sealed.Store(false)
	return nil
}
