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

// A segment that is written keeps its writer for as long as it is the last one, which
// may be for ever, and most partitions are idle most of the time. So the writer's files
// are open only while they are used, and for a moment after that.
//
// Closing a file and opening it again can hide that what was written to it never
// reached the disk: the kernel tells of that once, to those who have the file open, and
// forgets it with the file's last page. So frames are only let go when everything that
// was written was synced since, with success; there is nothing left then that could
// fail. After a sync that failed they stay open, and the log takes nothing more. The
// index may be let go at any time. No entry is believed for having been written: each
// has a checksum, what is missing at the next start is made anew, and its cuts, which
// must not come back, are synced when they are made.

// lazyFS opens files that rest; those that are only read do not.
type lazyFS struct {
	vfs.FS
	cache *FileCache
}

// Create implements vfs.FS.
func (r lazyFS) Create(name string) (vfs.File, error) { return r.wrap(name, r.FS.Create) }

// Open implements vfs.FS.
func (r lazyFS) Open(name string) (vfs.File, error) { return r.wrap(name, r.FS.Open) }

func (r lazyFS) wrap(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	file, err := open(name)
	if err != nil {
		return nil, err
	}
	return &lazyFile{cache: r.cache, fsys: r.FS, name: name, file: file, isIndex: filepath.Ext(name) == filepath.Ext(segment.IndexName(0))}, nil
}

// lazyFile is one file of a segment that is written. It is opened again by whatever
// is done with it. It rests only where it belongs to a handle that no reader uses:
// readers may go on with a segment whose name is gone, or has become another's.
type lazyFile struct {
	cache   *FileCache
	fsys    vfs.FS
	name    string
	isIndex bool

	// mu is held for reading while file is used, and to open and close it.
	mu     sync.RWMutex
	file   vfs.File // nil while it rests
	closed bool

	// changes counts the begin and the end of each change; synced is how many there were
	// when the last sync that succeeded began. A change beside a sync may not be in it.
	changes, synced atomic.Uint64
	used            atomic.Bool // since FileCache.CloseIdle looked

	// Guarded by FileCache.mu.
	handle *handle
	elem   *list.Element // in FileCache.awake
}

// use opens the file if it rests, and keeps it open until done, which is mu.RUnlock.
func (f *lazyFile) use() (file vfs.File, done func(), err error) {
	if !f.used.Load() {
		f.used.Store(true)
	}
	for {
		f.mu.RLock()
		if f.file != nil {
			return f.file, f.mu.RUnlock, nil
		}
		f.mu.RUnlock()
		if err := f.reopen(); err != nil {
			return nil, nil, err
		}
	}
}

// reopen opens the file if it rests. It waits for nothing else that is done with it.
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

// asNoSpace makes a lack of descriptors one of space: nothing was changed, and it passes. So
// does a file that somebody removed: its replica takes nothing, and the broker goes on.
// It is replaced if its manifest is gone too.
func asNoSpace(err error) error {
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, fs.ErrNotExist) {
		return errors.Join(ErrNoSpace, err)
	}
	return err
}

// closeIfIdle closes the descriptor unless that could lose something, or somebody uses it.
func (f *lazyFile) closeIfIdle() {
	if !f.mu.TryLock() {
		return
	}
	defer f.mu.Unlock()
	if f.file == nil || f.synced.Load() != f.changes.Load() && !f.isIndex || !f.cache.mayClose(f) {
		return
	}
	_ = f.file.Close() // there is nothing that it could tell
	f.file = nil
}

// change makes a change, after which the file is unsynced, whatever came of it.
func (f *lazyFile) change(do func(vfs.File) error) error {
	file, done, err := f.use()
	if err != nil {
		return err
	}
	defer done()
	f.changes.Add(1)
	defer f.changes.Add(1)
	return do(file)
}

// ReadAt implements vfs.File.
func (f *lazyFile) ReadAt(p []byte, off int64) (int, error) {
	file, done, err := f.use()
	if err != nil {
		return 0, err
	}
	defer done()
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
	file, done, err := f.use()
	if err != nil {
		return errors.Join(vfs.ErrUnopened, err)
	}
	defer done()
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
	file, done, err := f.use()
	if err != nil {
		return 0, err
	}
	defer done()
	return file.Size()
}

// Close implements vfs.File.
func (f *lazyFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	f.cache.forget(f)
	if f.file == nil {
		return nil
	}
	file := f.file
	f.file = nil
	return file.Close()
}

// underlying is the file below one that rests, for a reader that has its segment acquired.
func underlying(file vfs.File) vfs.File {
	if f, rests := file.(*lazyFile); rests {
		f.mu.RLock()
		defer f.mu.RUnlock()
		return f.file
	}
	return file
}

// writing is the file system with which a segment is opened for writing.
func (c *FileCache) writing(fsys vfs.FS) vfs.FS { return lazyFS{fsys, c} }

// noteOpened lists a file that was opened, and lets others rest if there are too many.
func (c *FileCache) noteOpened(f *lazyFile) {
	c.mu.Lock()
	c.trackLocked(f)
	var others []*lazyFile
	for n := c.openFiles.Len() - 2*c.limit; n > 0 && len(others) < maxClosedPerOpen; n-- {
		first := c.openFiles.Front()
		c.openFiles.MoveToBack(first) // it may not rest now; then it is not asked next
		others = append(others, first.Value.(*lazyFile))
	}
	c.mu.Unlock()
	for _, other := range others {
		if other != f {
			other.closeIfIdle()
		}
	}
}

// maxClosedPerOpen bounds how many files one that is opened sends to rest.
const maxClosedPerOpen = 16
