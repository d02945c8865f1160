package log

import (
	"container/list"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/segment"
)

// defaultFiles is how many segments a log without a FileCache keeps open.
const defaultFiles = 16

// FileCache bounds how many segments the logs of a node keep open: so many that are
// sealed, and as many that are written. Those in use are never closed, so that there
// may be more for a while; of the others the one that was not used for longest is
// closed first, and all that are not used when Rest is called. All methods may be
// called concurrently.
type FileCache struct {
	// Synced is told how long each sync of appended frames took, and must not wait. It may
	// be set before the first use.
	Synced func(took time.Duration)

	limit   int
	located locatedCache

	mu        sync.Mutex
	open      int        // handles that count: not those being written
	idle      *list.List // of *handle without users; the back was used last
	openFiles *list.List // of *lazyFile that are open and belong to a handle
}

// NewFileCache makes a cache of at most limit open segments of each kind (two
// descriptors each).
func NewFileCache(limit int) *FileCache {
	return &FileCache{limit: limit, idle: list.New(), openFiles: list.New()}
}

// logSegment is one segment of a log, as long as the log has it.
type logSegment struct {
	base   segment.Offset
	index  segment.Index // of its first entry
	header *segment.FileHeader
	checks segment.Checks
	// sealed is set once the segment is closed, and unset if a cut opens it again.
	sealed atomic.Bool
	// compacted says that header.Compacted is set. It does not change.
	compacted bool

	// newestBefore is at least the largest timestamp of all segments before. Unlike theirs it
	// never falls from one to the next, so it can be searched by halving. It does not change.
	newestBefore int64
	// modified is when the file of frames was changed last as Open found it, in
	// milliseconds since 1970.
	modified int64
	// appended is one more than Options.Elapsed at the last append of a record; 0 if there was
	// none since the log was opened.
	appended atomic.Int64

	// opening keeps two readers from opening the same files, and one from opening
	// them while they are removed.
	opening diskLock
	// handle is the open segment, gone says that it was trimmed; both are guarded by
	// FileCache.mu.
	handle *handle
	gone   bool
}

// handle is an open segment with users. Its fields are guarded by FileCache.mu
// but for reader and written, which do not change.
type handle struct {
	reader  *segment.Reader
	written bool        // opened by the writer, so that its index may need a sync
	files   []*lazyFile // of a segment that is, or was, written
	writing bool        // one of the users is the writer
	users   int
	recent  bool // used since FileCache.CloseIdle looked
	dropped bool // closed when the last user is gone
	counted bool // part of FileCache.open
	elem    *list.Element
}

// acquire opens a segment, or finds it open, and keeps it open until release.
func (c *FileCache) acquire(l *Log, p *logSegment) (*handle, error) {
	if h, err := c.use(p); h != nil || err != nil {
		return h, err
	}
	p.opening.Lock()
	defer p.opening.Unlock()
	if h, err := c.use(p); h != nil || err != nil {
		return h, err
	}
	l.mu.RLock()
	header, closed := p.header, l.closed
	l.mu.RUnlock()
	if c.isGone(p) {
		if err := l.fatal.Load(); err != nil { // a swap may have ended half way: nothing takes its place
			return nil, err
		}
		return nil, errTrimmed
	}
	if closed || header.Seal == nil {
		return nil, ErrClosed // a segment being written has a handle until it is closed or cut
	}
	reader, err := segment.OpenReader(l.options.FS, l.options.Dir, header)
	if refused, ok := errors.AsType[*fs.PathError](err); ok && segment.Unreadable(err) && filepath.Base(refused.Path) == segment.LogName(p.base) {
		err = corruptFileError(segment.LogName(p.base), refused.Err.Error())
	}
	if err != nil {
		return nil, l.corruption(fmt.Errorf("open segment %d: %w", p.base, err))
	}
	c.mu.Lock()
	if p.gone { // meanwhile: nobody would close it
		c.mu.Unlock()
		return nil, errors.Join(errTrimmed, reader.Close())
	}
	h := &handle{reader: reader, users: 1, counted: true}
	p.handle = h
	c.open++
	stale := c.evictLocked()
	c.mu.Unlock()
	closeAll(stale)
	return h, nil
}

// use adds a user to an open handle, and opens its files if they rest; nil without one.
func (c *FileCache) use(p *logSegment) (*handle, error) {
	for {
		h := c.retain(p)
		if h == nil {
			return nil, nil
		}
		if usable, err := c.reopen(h); usable {
			return h, nil
		} else if err != nil {
			return nil, err
		}
	}
}

// retain adds a user to a handle.
func (c *FileCache) retain(p *logSegment) *handle {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := p.handle
	if h == nil || h.dropped {
		return nil
	}
	if h.elem != nil {
		c.idle.Remove(h.elem)
		h.elem = nil
	}
	h.users++
	h.recent = true
	return h
}

// reopen opens the files of a handle that the caller has entered, so that none of them
// rests before it is released. If the handle cannot be used it is released.
//
// Names are given up, and used anew, only after the segment was dropped. So if it is not
// yet, what was opened is this segment's. If it is, whatever was found says nothing, and the
// caller looks again, as if it had come later.
func (c *FileCache) reopen(h *handle) (usable bool, err error) {
	for _, f := range h.files {
		if err = f.reopen(); err != nil {
			err = fmt.Errorf("open segment again: %w", err)
			break
		}
	}
	c.mu.Lock()
	dropped := h.dropped && len(h.files) > 0
	c.mu.Unlock()
	if dropped {
		err = nil
	}
	if dropped || err != nil {
		c.release(h)
		return false, err
	}
	return true, nil
}

// release is the end of one use.
func (c *FileCache) release(h *handle) {
	c.mu.Lock()
	h.users--
	var stale []*handle
	switch {
	case h.users > 0:
	case h.dropped:
		stale = append(stale, h)
	default:
		if !h.counted { // its writer has sealed it
			h.counted = true
			c.open++
		}
		h.elem = c.idle.PushBack(h)
		stale = c.evictLocked()
	}
	c.mu.Unlock()
	closeAll(stale)
}

// adopt makes a writer's files the open handle of its segment, with the writer as
// a user.
func (c *FileCache) adopt(p *logSegment, reader *segment.Reader) *handle {
	h := &handle{reader: reader, written: true, writing: true, users: 1}
	c.mu.Lock()
	for _, file := range reader.Files() {
		if f, rests := file.(*lazyFile); rests {
			f.handle = h
			h.files = append(h.files, f)
		}
	}
	p.handle = h
	c.mu.Unlock()
	for _, f := range h.files {
		c.noteOpened(f)
	}
	return h
}

// releaseWriter ends the writer's use of its handle.
func (c *FileCache) releaseWriter(h *handle) {
	c.mu.Lock()
	h.writing = false
	c.mu.Unlock()
	c.release(h)
}

// CloseIdle closes the files that were not used since it was called before, of sealed
// segments and of those that are written, so that an idle partition has none open. Its
// cost is that of the open ones. Whoever owns the cache calls it every few seconds.
func (c *FileCache) CloseIdle() {
	c.mu.Lock()
	var stale []*handle
	for e := c.idle.Front(); e != nil; {
		h := e.Value.(*handle)
		e = e.Next()
		if h.recent {
			h.recent = false
			continue
		}
		stale = append(stale, c.evictOneLocked(h))
	}
	var quiet []*lazyFile
	for e := c.openFiles.Front(); e != nil; e = e.Next() {
		if f := e.Value.(*lazyFile); !f.used.Swap(false) {
			quiet = append(quiet, f)
		}
	}
	c.mu.Unlock()
	closeAll(stale)
	for _, f := range quiet {
		f.closeIfIdle()
	}
}

// trackLocked notes that a file is open, if it may rest one day.
func (c *FileCache) trackLocked(f *lazyFile) {
	if f.elem == nil && f.handle != nil {
		f.elem = c.openFiles.PushBack(f)
	}
}

// mayClose takes a file from the list of those that are open, unless a reader uses it.
// Its lock is held, so that nobody begins to before it is closed.
func (c *FileCache) mayClose(f *lazyFile) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if h := f.handle; h == nil || h.users > 1 || h.users == 1 && !h.writing {
		return false
	}
	c.forgetLocked(f)
	return true
}

// forget takes a file that is closed from the list.
func (c *FileCache) forget(f *lazyFile) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetLocked(f)
}

func (c *FileCache) forgetLocked(f *lazyFile) {
	if f.elem != nil {
		c.openFiles.Remove(f.elem)
		f.elem = nil
	}
}

// drop forgets a segment's handle: its files are closed when nobody uses them any
// more.
func (c *FileCache) drop(p *logSegment) {
	c.mu.Lock()
	h := p.handle
	p.handle = nil
	var stale []*handle
	if h != nil && !h.dropped { // else evictLocked was first
		h.dropped = true
		if h.counted {
			c.open--
		}
		if h.elem != nil {
			c.idle.Remove(h.elem)
			h.elem = nil
			stale = append(stale, h)
		}
	}
	c.mu.Unlock()
	closeAll(stale)
}

// retire forgets a segment that was trimmed: who uses its files goes on, and nobody
// opens them again.
func (c *FileCache) retire(p *logSegment) {
	c.mu.Lock()
	p.gone = true
	c.mu.Unlock()
	c.drop(p)
}

func (c *FileCache) isGone(p *logSegment) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return p.gone
}

// evictLocked takes out handles that are one too many; the caller closes them.
func (c *FileCache) evictLocked() []*handle {
	var stale []*handle
	for c.open > c.limit && c.idle.Len() > 0 {
		stale = append(stale, c.evictOneLocked(c.idle.Front().Value.(*handle)))
	}
	return stale
}

// evictOneLocked takes out a handle without users; the caller closes it.
func (c *FileCache) evictOneLocked(h *handle) *handle {
	c.idle.Remove(h.elem)
	h.elem, h.dropped = nil, true // its part opens the files again
	c.open--
	return h
}

// closeAll closes handles without users. Nothing was written through them that
// was not synced, so an error of close says nothing.
func closeAll(handles []*handle) {
	for _, h := range handles {
		_ = h.reader.Close()
	}
}
