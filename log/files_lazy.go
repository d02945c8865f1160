package log

import (
	"container/list"
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// The active segment keeps its writer for as long as it is the last one, which may be forever, and
// most partitions are idle most of the time. So the writer's files are open only while they are
// used, and briefly afterward.
//
// Closing and reopening a file can hide a failed write-back: the kernel reports it once, to the
// open descriptors, and forgets it when the file's last page is evicted. So the file of frames is
// closed only if everything written to it has been synced successfully; nothing is left then that
// could fail. After a failed sync it stays open, and the log accepts nothing more. The index may be
// closed at any time. No index entry is trusted just because it was written: each has a checksum,
// the next start rebuilds missing ones, and truncations, which must not be undone, are synced when
// they are made.

// lazyFS opens writable files as lazyFiles. Read-only files are not wrapped.
type lazyFS struct {
	vfs.FS
	cache *FileCache
}

// Create implements vfs.FS.
func (r lazyFS) Create(name string) (vfs.File, error) { return r.wrap(name, r.FS.Create) }

// Open implements vfs.FS.
func (r lazyFS) Open(name string) (vfs.File, error) { return r.wrap(name, r.FS.Open) }

// journaling is a file system that may make small writes durable in a journal.
type journaling interface{ Journaling() bool }

// Journaling passes the question of a segment.Writer on to the file system.
func (r lazyFS) Journaling() bool {
	fsys, ok := r.FS.(journaling)
	return ok && fsys.Journaling()
}

func (r lazyFS) wrap(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	file, err := open(name)
	if err != nil {
		return nil, err
	}
	return &lazyFile{cache: r.cache, fsys: r.FS, name: name, file: file, isIndex: filepath.Ext(name) == filepath.Ext(segment.IndexName(0))}, nil
}

// lazyFile is a file of an active segment that is closed when idle and reopened by any operation.
// It is closed only if it belongs to a handle without readers, because readers may keep using a
// segment whose name was removed or reused.
type lazyFile struct {
	cache   *FileCache
	fsys    vfs.FS
	name    string
	isIndex bool

	// mu is read-locked while file is used, and write-locked to open or close it.
	mu     sync.RWMutex
	file   vfs.File // nil while closed for idleness
	closed bool

	// changes counts the start and the end of each modification. synced is its value when the last
	// successful sync began; a modification that overlaps a sync may not be covered by it.
	changes, synced atomic.Uint64
	used            atomic.Bool // since the last FileCache.CloseIdle

	// Guarded by FileCache.mu.
	handle *handle
	elem   *list.Element // in FileCache.openFiles
}

// use reopens the file if needed, and keeps it open until the caller calls done.
func (f *lazyFile) use() (vfs.File, error) {
	if !f.used.Load() {
		f.used.Store(true)
	}
	for {
		f.mu.RLock()
		if f.file != nil {
			return f.file, nil
		}
		f.mu.RUnlock()
		if err := f.reopen(); err != nil {
			return nil, err
		}
	}
}

func (f *lazyFile) done() { f.mu.RUnlock() }

// reopen opens the file if it was closed for idleness. It does not wait for other operations on it.
func (f *lazyFile) reopen() error {
	f.mu.RLock()
	open := f.file != nil
	f.mu.RUnlock()
	if open {
		return nil
	}
	f.mu.Lock()
	if f.closed {
		f.mu.Unlock()
		return fs.ErrClosed
	}
	woken := f.file == nil
	if woken {
		file, err := f.fsys.Open(f.name)
		if err != nil {
			f.mu.Unlock()
			return asNoSpace(err)
		}
		f.file = file
	}
	f.mu.Unlock()
	if woken {
		f.cache.noteOpened(f)
	}
	return nil
}

// asNoSpace reports running out of descriptors as ErrNoSpace: nothing was changed, and the
// condition is temporary. It does the same for a removed file, so that its replica accepts nothing
// while the broker keeps running. The replica is replaced if its manifest is gone too.
func asNoSpace(err error) error {
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, fs.ErrNotExist) {
		return errors.Join(ErrNoSpace, err)
	}
	return err
}

// closeIfIdle closes the descriptor, unless it is in use or closing could hide a write error.
func (f *lazyFile) closeIfIdle() {
	if !f.mu.TryLock() {
		return
	}
	file := f.file
	if file == nil || f.synced.Load() != f.changes.Load() && !f.isIndex || !f.cache.mayClose(f) {
		f.mu.Unlock()
		return
	}
	f.file = nil
	f.mu.Unlock()    // first: on a file system with a journal, Close may wait for the disk
	_ = file.Close() // it has no error to report
}

// change runs a modification. The file counts as unsynced afterward, whatever the outcome.
func (f *lazyFile) change(do func(vfs.File) error) error {
	file, err := f.use()
	if err != nil {
		return err
	}
	defer f.done()
	f.changes.Add(1)
	defer f.changes.Add(1)
	return do(file)
}

// ReadAt implements vfs.File.
func (f *lazyFile) ReadAt(p []byte, off int64) (int, error) {
	file, err := f.use()
	if err != nil {
		return 0, err
	}
	defer f.done()
	return file.ReadAt(p, off)
}

// WriteAt implements vfs.File.
func (f *lazyFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.change(func(file vfs.File) (err error) { n, err = file.WriteAt(p, off); return err })
	return n, err
}

// WritevAt implements vfs.File.
func (f *lazyFile) WritevAt(buffers [][]byte, off int64) (n int, err error) {
	err = f.change(func(file vfs.File) (err error) { n, err = file.WritevAt(buffers, off); return err })
	return n, err
}

// Truncate implements vfs.File.
func (f *lazyFile) Truncate(size int64) error {
	return f.change(func(file vfs.File) error { return file.Truncate(size) })
}

// Preallocate implements vfs.File.
func (f *lazyFile) Preallocate(off, length int64) error {
	return f.change(func(file vfs.File) error { return file.Preallocate(off, length) })
}

// Sync implements vfs.File.
func (f *lazyFile) Sync() error {
	file, err := f.use()
	if err != nil {
		return errors.Join(vfs.ErrUnopened, err)
	}
	defer f.done()
	changes := f.changes.Load()
	if synced := f.cache.Synced; synced != nil && !f.isIndex {
		defer func(begun time.Time) { synced(time.Since(begun)) }(time.Now())
	}
	if err := file.Sync(); err != nil {
		return err
	}
	f.synced.Store(changes)
	return nil
}

// Size implements vfs.File.
func (f *lazyFile) Size() (int64, error) {
	file, err := f.use()
	if err != nil {
		return 0, err
	}
	defer f.done()
	return file.Size()
}

// Close implements vfs.File.
func (f *lazyFile) Close() error {
	f.mu.Lock()
	file := f.file
	f.file, f.closed = nil, true
	f.cache.forget(f)
	f.mu.Unlock()
	if file == nil {
		return nil
	}
	return file.Close()
}

// underlying unwraps a lazyFile for a reader that has acquired its segment.
func underlying(file vfs.File) vfs.File {
	if f, rests := file.(*lazyFile); rests {
		f.mu.RLock()
		defer f.mu.RUnlock()
		return f.file
	}
	return file
}

// writing returns the file system with which to open a segment for writing.
func (c *FileCache) writing(fsys vfs.FS) vfs.FS { return lazyFS{fsys, c} }

// noteOpened tracks a file that was opened, and closes idle ones if too many are open.
func (c *FileCache) noteOpened(f *lazyFile) {
	c.mu.Lock()
	c.trackLocked(f)
	var others []*lazyFile
	for n := c.openFiles.Len() - 2*c.limit; n > 0 && len(others) < maxClosedPerOpen; n-- {
		first := c.openFiles.Front()
		c.openFiles.MoveToBack(first) // if it cannot be closed now, try others first
		others = append(others, first.Value.(*lazyFile))
	}
	c.mu.Unlock()
	for _, other := range others {
		if other != f {
			other.closeIfIdle()
		}
	}
}

// maxClosedPerOpen bounds how many files one open may close.
const maxClosedPerOpen = 16
