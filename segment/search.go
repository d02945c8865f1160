package segment

import (
	"errors"
	"fmt"
	"io"
	"sync"
)

// indexPageEntries is how many entries one system call reads; the call costs more than the copy.
// They cover at least 1 MiB of frames, the usual fetch size.
const indexPageEntries = 256

// indexSearch is one search of an index, with the page that it read last. Nothing is cached between
// searches, because the end of an index may be truncated and rewritten.
type indexSearch struct {
	x          *IndexFile
	first, end int // the entries in page
	page       [indexPageEntries * indexEntrySize]byte
}

var indexSearches = sync.Pool{New: func() any { return new(indexSearch) }}

func (x *IndexFile) search() *indexSearch {
	s := indexSearches.Get().(*indexSearch)
	s.x, s.first, s.end = x, 0, 0
	return s
}

func (s *indexSearch) close() {
	s.x = nil
	indexSearches.Put(s)
}

// Find returns the last entry for which before is true, or the start of the segment if there is
// none. before must be true up to some entry and false after it. The error is ErrBadIndex or an I/O
// error.
//
// Find is a binary search that first tries both ends of the page where the last search ended. So a
// sequential reader of the segment needs one read per search.
func (x *IndexFile) Find(before func(IndexEntry) bool) (IndexEntry, error) {
	s := x.search()
	defer s.close()
	start := IndexEntry{Index: x.start.Index, Offset: x.start.Offset, MaxTimestamp: -1, Chain: x.start.Chain}
	found, near := start, int(x.found.Load())
	low, high := 0, x.Len()
	for low < high {
		i := int(uint(low+high) / 2)
		from, to := i, i+1 // what to read if entry i is not in the page
		switch {
		case high-low <= indexPageEntries:
			from, to = low, high
		case low <= near && near < high:
			i, from, to = near, near, near+indexPageEntries
		case low == near+1:
			i = near + indexPageEntries - 1
			from, to = i, i+1
		}
		e, err := s.entry(i, from, to)
		if err != nil {
			return start, err
		}
		if before(e) {
			found, low = e, i+1
		} else {
			high = i
		}
	}
	x.found.Store(int64(max(0, low-1)))
	return found, nil
}

// countUpTo returns the number of entries up to the last valid one at or before a position. It
// scans backward from the end, near which truncations happen, so that no corrupt entry can prevent
// one.
func (x *IndexFile) countUpTo(position int64) (int, error) {
	s := x.search()
	defer s.close()
	for n := x.Len(); n > 0; n-- {
		e, err := s.entry(n-1, max(0, n-indexPageEntries), n)
		if err == nil && e.Position <= position {
			return n, nil
		}
		if err != nil && !errors.Is(err, ErrBadIndex) {
			return 0, err
		}
	}
	return 0, nil
}

// entry returns entry i. If that needs a read, it reads all of [from, to), at most a page.
func (s *indexSearch) entry(i, from, to int) (IndexEntry, error) {
	x := s.x
	if i < s.first || i >= s.end {
		e, pending, written := x.pendingEntry(i)
		if pending {
			return e, nil
		}
		if i >= written { // truncated meanwhile
			return IndexEntry{}, fmt.Errorf("%w: entry %d of %d", ErrBadIndex, i, written)
		}
		n, err := x.file.ReadAt(s.page[:(min(to, written)-from)*indexEntrySize], indexPreamble+int64(from)*indexEntrySize)
		if err != nil && !errors.Is(err, io.EOF) {
			return IndexEntry{}, fmt.Errorf("read index: %w", err)
		}
		if s.first, s.end = from, from+n/indexEntrySize; i >= s.end {
			return IndexEntry{}, fmt.Errorf("%w: %s ends before entry %d", ErrBadIndex, x.name, i)
		}
	}
	e, ok := decodeIndexEntry(s.page[(i-s.first)*indexEntrySize:], x.start, x.sum)
	if !ok {
		return IndexEntry{}, fmt.Errorf("%w: %s entry %d", ErrBadIndex, x.name, i)
	}
	return e, nil
}

// pendingEntry returns entry i if that is not in the file yet, and the number of entries that are.
func (x *IndexFile) pendingEntry(i int) (e IndexEntry, pending bool, written int) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if n := i - x.written; n >= 0 && n < len(x.pending) {
		return x.pending[n], true, x.written
	}
	return IndexEntry{}, false, x.written
}
