package log

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// swap puts a segment that was built in the place of those that it was made of, under
// Log.reclaiming. The package comment has the order and what a crash leaves. After an error
// that is not fatal nothing was changed.
func (l *Log) swap(group []*logSegment, header *segment.FileHeader) error {
	fsys, dir, first := l.options.FS, l.options.Dir, group[0]
	if err := fsys.SyncDir(dir); err != nil {
		return l.fail("swap compacted segment", hideNoSpace(err))
	}
	// Freeing a large file takes long. While it is open, that is not done by the rename,
	// under the locks.
	open, err := l.files.acquire(l, first)
	if err != nil {
		return err
	}
	defer l.files.release(open)
	first.opening.Lock() // who looks for it waits here, and then finds the new one
	defer first.opening.Unlock()
	l.manifestLock.Lock()
	defer l.manifestLock.Unlock()
	next := l.manifest
	at := slices.Index(next.segments, first)
	if at < 0 || at+len(group) >= len(next.segments) || !slices.Equal(next.segments[at:at+len(group)], group) {
		return errTrimmed
	}
	p := &logSegment{base: first.base, index: first.index, header: withoutState(header), newestBefore: first.newestBefore, compacted: true}
	p.sealed.Store(true)
	p.appended.Store(group[len(group)-1].appended.Load())
	replaced := func(segments []*logSegment) []*logSegment {
		return slices.Concat(segments[:at], []*logSegment{p}, segments[at+len(group):])
	}
	next.segments, next.trimmed, next.swapping = replaced(next.segments), slices.Concat(next.trimmed, group[1:]), &p.base
	if err := l.writeManifestLocked(next); err != nil {
		return err
	}
	l.files.retire(first)
	if err := moveBuilt(fsys, dir, p.base); err != nil { // over names that exist, which takes no space
		return l.fail("swap compacted segment", errors.New(err.Error())) // whatever it is, only Open can go on
	}
	l.manifest.swapping, l.swapMarked = nil, true
	l.mu.Lock()
	l.segments, l.compacted = replaced(l.segments), max(l.compacted, header.Seal.LastIndex)
	l.swaps.Add(1)
	if l.firstEntry <= l.compacted {
		l.entries, l.firstEntry = slices.Clone(l.entries[l.compacted+1-l.firstEntry:]), l.compacted+1
	}
	l.mu.Unlock()
	for _, old := range group[1:] {
		l.files.retire(old)
	}
	return nil
}

// endSwap has the manifest forget a swap, durably, and removes the segments that were merged
// into another. Nothing is built before that: Open would take half of it for the segment that
// the mark means.
func (l *Log) endSwap() (err error) {
	if l.swapMarked {
		l.manifestLock.Lock()
		err = l.writeManifestLocked(l.manifest)
		l.manifestLock.Unlock()
		l.swapMarked = err != nil
	}
	if err != nil && !errors.Is(err, ErrNoSpace) {
		return err
	}
	return errors.Join(err, l.removeTrimmed())
}

// moveBuilt gives the files of a compacted segment their names, durably, also those that have
// them already (see finishSwitch). One that is nowhere is for its reader to report.
func moveBuilt(fsys vfs.FS, dir string, base segment.Offset) error {
	for _, name := range segment.FileNames(base) {
		name = filepath.Join(dir, name)
		if err := moveStaged(fsys, name+segment.SwapSuffix, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return hideNoSpace(fsys.SyncDir(dir))
}

// finishSwap carries out the swap that a manifest has decided, if any. That is written once more
// first, since its rename may be in memory alone.
func (l *Log) finishSwap(m *manifest) error {
	base := m.swapping
	if base == nil {
		return nil
	}
	if err := writeManifest(l.options.FS, l.options.Dir, m); err != nil {
		return err
	}
	m.swapping, l.swapMarked = nil, true
	return moveBuilt(l.options.FS, l.options.Dir, *base)
}

// current is the appender's chain of segments with its front as it is in known: trims and
// swaps do not wait for the appender, and do not tell it.
func current(chain, known []*logSegment) []*logSegment {
	n := compactedPrefix(known)
	for len(chain) > 0 && chain[0].index < known[n].index {
		chain = chain[1:]
	}
	return slices.Concat(known[:n], chain)
}

// wrapSwap is the file of a manifest that decides a swap. Body of format segment.FormatSwap1:
//
//	segment    8     base offset of the one whose files may still have segment.SwapSuffix
//	manifest   4+n   the new one, whole
func wrapSwap(m *manifest) []byte {
	if m.swapping == nil {
		return m.encode()
	}
	var e segment.Encoder
	e.Uint64(uint64(*m.swapping))
	e.Bytes(m.encode())
	return segment.Wrap(segment.FormatSwap1, e.Body())
}

// unwrapSwap reads what wrapSwap wrote. The error is segment.ErrFormat.
func unwrapSwap(data []byte) (*manifest, error) {
	body, err := segment.Unwrap(segment.FormatSwap1, data)
	if err != nil {
		return decodeManifest(data)
	}
	d := segment.NewDecoder(body)
	base, inner := d.Offset(), d.Bytes()
	if err := d.Finish(); err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	m, err := decodeManifest(inner)
	if err == nil {
		m.swapping = &base
	}
	return m, err
}
