package log

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sort"
	"sync"
	"syscall"

	"github.com/millrace/millrace/segment"
)

// Damage is what was found wrong with one file.
type Damage struct {
	// File is its path.
	File string
	// Offset is that of the first record that cannot be read, Next that behind the last; both
	// are -1 where no record is affected.
	Offset, Next segment.Offset
	// Bytes is how much has to come from other replicas.
	Bytes int64
	// Detail is what is wrong, for people.
	Detail string
}

// Health is what is known of damage to a log.
type Health struct {
	// Files is how many files are damaged, or wait for Heal to find out.
	Files int
	// Ranges is how many runs of frames are damaged.
	Ranges int
	// Last is the last entry in any of them.
	Last segment.Index
}

// corruptSet are the files that are not known to be sound, by name; that of the frames stands for
// the index too. A sound log has no map. The lock is a leaf.
type corruptSet struct {
	sync.Mutex
	files map[string]*corruptFile
}

// suspect notes that a file may be damaged. It may be called under any lock, and by readers
// that only met a cut: Heal looks for itself.
func (l *Log) suspect(name string) {
	base, ours := segment.ParseName(name)
	switch {
	case ours && name == segment.IndexName(base):
		name = segment.LogName(base)
	case !ours && name != manifestName && name != checkpointName:
		return
	}
	l.corrupt.Lock()
	a, known := l.corrupt.files[name]
	if !known {
		if l.corrupt.files == nil {
			l.corrupt.files = map[string]*corruptFile{}
		}
		a = &corruptFile{name: name}
		l.corrupt.files[name] = a
	}
	a.suspected = true
	l.corrupt.Unlock()
	if !known && l.options.Damaged != nil {
		l.options.Damaged(l.identity)
	}
}

// suspectFor notes the file that an error blames, if it does.
func (l *Log) suspectFor(err error) {
	if damage, ok := errors.AsType[*segment.DamageError](err); ok {
		l.suspect(damage.File)
	} else if refused, ok := errors.AsType[*fs.PathError](err); ok && segment.Unreadable(err) {
		l.suspect(filepath.Base(refused.Path))
	}
}

// suspectIndex notes an index in which a reader has met a bad entry, and done without.
func (l *Log) suspectIndex(p *logSegment, h *handle) {
	if h.reader.MetBadIndex() {
		l.suspect(segment.IndexName(p.base))
	}
}

// corruptFiles are the files that Heal has to look at, in the order of their names.
func (l *Log) corruptFiles() (all []*corruptFile) {
	l.corrupt.Lock()
	defer l.corrupt.Unlock()
	for _, name := range slices.Sorted(maps.Keys(l.corrupt.files)) {
		all = append(all, l.corrupt.files[name])
	}
	return all
}

// Health answers from memory. It is the zero value for a log in which nothing was found.
func (l *Log) Health() (h Health) {
	l.corrupt.Lock()
	defer l.corrupt.Unlock()
	for _, a := range l.corrupt.files {
		h.Files++
		h.Ranges += a.runs
		h.Last = max(h.Last, a.last)
	}
	return h
}

// anchorLocked is the place in a segment before an entry that is in memory, with the chain
// there, or the segment's end if that comes first.
func (l *Log) anchorLocked(p *logSegment, before segment.Index) segment.IndexEntry {
	if e := l.entryLocked(before); e != nil && e.seg == p {
		return segment.IndexEntry{Index: before, Offset: e.base, Position: e.position, Chain: e.chain}
	}
	if p == l.end.seg || p.header.Seal == nil { // the second was cut away: nothing fits it
		return segment.IndexEntry{Index: l.end.index, Offset: l.end.offset, Position: l.end.position, Chain: l.end.chain}
	}
	return p.header.SealedEnd()
}

// appliedAnchor is the end of what is applied of a segment that holds applied entries.
func (l *Log) appliedAnchor(p *logSegment) segment.IndexEntry {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.anchorLocked(p, l.applied+1)
}

// ReadForRepair is a segment.Source for other replicas: sound frames of one segment, or nothing. They
// need not be committed, since the taker accepts only what it had itself; and where a majority
// is damaged, nobody may be able to say what is.
func (l *Log) ReadForRepair(w segment.Want) []byte {
	frames, err := l.salvage(w, false)
	l.suspectFor(err)
	return frames
}

// salvage is segment.Reader.Salvage in the segment that holds what is wanted.
func (l *Log) salvage(w segment.Want, applied bool) ([]byte, error) {
	l.mu.RLock()
	before := l.end.index
	if applied {
		before = l.applied + 1
	}
	n := sort.Search(len(l.segments), func(n int) bool { return startsAfter(l.segments[n].header, w) }) - 1
	if n < 0 || w.Index >= before {
		l.mu.RUnlock()
		return nil, nil
	}
	p := l.segments[n]
	end := l.anchorLocked(p, before)
	l.mu.RUnlock()
	h, err := l.files.acquire(l, p)
	if err != nil {
		return nil, err
	}
	defer l.files.release(h)
	return h.reader.Salvage(w, end)
}

// startsAfter reports whether what is wanted begins in an earlier segment.
func startsAfter(h *segment.FileHeader, w segment.Want) bool {
	return h.BaseOffset > w.Offset || w.Index > 0 && h.BaseIndex > w.Index
}

// isLocalCorruption reports an error of a read that says nothing of the rest of the file: wrong bytes,
// or a bad sector.
func isLocalCorruption(err error) bool {
	return errors.As(err, new(*CorruptionError)) || errors.Is(err, syscall.EIO)
}

// readAround is a Read that has failed. Much is checked at a time, and damage anywhere in that
// must not keep consumers from the batches before and behind it.
func (l *Log) readAround(cause error, from, limit segment.Offset, maxBytes int64, minOne bool) (Slice, error) {
	if cause = l.corruption(cause); !isLocalCorruption(cause) {
		return Slice{}, cause
	}
	frames, err := l.salvage(segment.Want{Offset: from, Bytes: min(maxBytes, segment.MaxWant)}, true)
	if len(frames) == 0 {
		if err != nil {
			cause = l.corruption(err)
		}
		return Slice{}, cause
	}
	s := Slice{First: from, Next: from}
	for s.Length < int64(len(frames)) {
		h, err := segment.DecodeHeader(frames[s.Length:])
		if err != nil || h.NextOffset() > limit || int64(h.FrameSize()) > maxBytes && !minOne {
			break
		}
		if s.Length == 0 {
			s.First = h.BaseOffset
		}
		s.Length += int64(h.FrameSize())
		s.Bytes, s.Next = frames[:s.Length], h.NextOffset()
	}
	return s, nil
}

// markEnd gives the end of the log an index entry, unless it is being appended to: then one is
// due soon.
func (l *Log) markEnd() {
	if l.append.TryLock() {
		defer l.append.Unlock()
		if l.tail.writer != nil && !l.tail.truncatePending {
			l.tail.writer.Mark()
		}
	}
}
