package log

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/segment"
)

// Flusher syncs the logs of a node that do not sync every append (see Options.FlushInterval): each
// log once per interval, and only while it is written to. Run is its only goroutine. It is safe for
// concurrent use.
type Flusher struct {
	mu    sync.Mutex
	due   []flush // sorted by time
	added chan struct{}
}

// flush is a scheduled sync of a log.
type flush struct {
	at  time.Time
	log *Log
}

// NewFlusher returns a Flusher. It does nothing until Run is called.
func NewFlusher() *Flusher { return &Flusher{added: make(chan struct{}, 1)} }

// Run syncs logs until stop is closed. It calls failed with a *FatalError, after which the process
// must exit. It syncs one log at a time: the logs share a disk, which does no more syncs per second
// for many callers than for one.
func (f *Flusher) Run(stop <-chan struct{}, failed func(error)) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-stop:
			return
		case <-f.added:
		case <-timer.C:
		}
		for l := f.next(timer); l != nil; l = f.next(timer) {
			if err := l.flush(); errors.As(err, new(*FatalError)) {
				failed(err)
			}
			select {
			case <-stop:
				return
			default:
			}
		}
	}
}

// next removes and returns a log that is due. If none is, it sets the timer and returns nil.
func (f *Flusher) next(timer *time.Timer) *Log {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.due) == 0 {
		return nil
	}
	first := f.due[0]
	if wait := time.Until(first.at); wait > 0 {
		timer.Reset(wait)
		return nil
	}
	f.due = slices.Delete(f.due, 0, 1)
	return first.log
}

// add schedules a sync of a log.
func (f *Flusher) add(l *Log, at time.Time) {
	f.mu.Lock()
	place := len(f.due)
	for place > 0 && f.due[place-1].at.After(at) { // most logs have the same interval
		place--
	}
	f.due = slices.Insert(f.due, place, flush{at: at, log: l})
	f.mu.Unlock()
	if place == 0 {
		select {
		case f.added <- struct{}{}:
		default:
		}
	}
}

// asyncFlush is the state of a log that does not sync every append.
type asyncFlush struct {
	interval atomic.Int64 // a time.Duration; 0 means sync every append
	// due is when the Flusher should sync the oldest unsynced append, or nil if there is none. It
	// keeps the monotonic reading, so that a hung disk is noticed even if the wall clock is set
	// back.
	due atomic.Pointer[time.Time]
	// appends counts the appends that did not sync.
	appends atomic.Uint64
}

// maxFlushDelay is how late a flush may be before appends wait for the disk again. Otherwise a hung
// or slow disk would put ever more data at risk unnoticed: it is a blocked append that makes a
// leader resign (docs/internals/failover.md#hung-disks).
const maxFlushDelay = time.Second

// SetFlushInterval changes Options.FlushInterval of an open log, and returns at once. It applies to
// every Commit that starts afterward. A Commit that syncs again also syncs all earlier appends
// before it returns.
func (l *Log) SetFlushInterval(d time.Duration) {
	if before := l.async.interval.Swap(int64(d)); before != int64(d) && l.options.Flusher != nil {
		l.options.Flusher.add(l, time.Now()) // even if nothing more is appended
	}
}

// syncsAsync reports whether appends are synced later, by the Flusher.
func (l *Log) syncsAsync() bool { return l.options.Flusher != nil && l.async.interval.Load() > 0 }

// flushOverdue reports whether the Flusher is more than maxFlushDelay late.
func (l *Log) flushOverdue() bool {
	due := l.async.due.Load()
	return due != nil && time.Since(*due) > maxFlushDelay
}

// noteUnsynced records an append that was not synced.
func (l *Log) noteUnsynced() {
	l.async.appends.Add(1)
	l.flushIn(time.Duration(l.async.interval.Load()))
}

// flushIn schedules a sync after a delay, unless one is scheduled already.
func (l *Log) flushIn(after time.Duration) {
	if at := time.Now().Add(after); l.async.due.CompareAndSwap(nil, &at) {
		l.options.Flusher.add(l, at)
	}
}

// flush makes everything durable that was committed before the call. Appends continue meanwhile.
func (l *Log) flush() error {
	appends := l.async.appends.Load()
	err := l.usable()
	switch {
	case err != nil:
	case l.syncsAsync():
		l.mu.RLock()
		p := l.end.seg
		l.mu.RUnlock()
		err = l.syncSegment(p, (*segment.Reader).SyncFrames)
	default:
		err = l.endAsyncFlush()
	}
	if err != nil {
		// For example, the segment was just truncated. Another flush must follow, or appends would
		// see this one as overdue and sync by themselves forever. Until one succeeds, they are
		// right to.
		if l.usable() == nil {
			l.options.Flusher.add(l, time.Now().Add(maxFlushDelay))
		}
		return err
	}
	// The order matters: an append that found this flush in flight is seen below.
	l.async.due.Store(nil)
	if l.async.appends.Load() != appends {
		l.flushIn(time.Duration(l.async.interval.Load()))
	}
	return nil
}

// syncSegment syncs the active segment. A sealed segment is synced already.
func (l *Log) syncSegment(p *logSegment, sync func(*segment.Reader) error) error {
	if p.sealed.Load() {
		return nil
	}
	h, err := l.files.acquire(l, p)
	if errors.Is(err, errTrimmed) { // sealed and removed since the check above
		return nil
	}
	if err != nil {
		return err
	}
	err = sync(h.reader)
	l.files.release(h)
	if err != nil {
		return l.fail("sync segment", err)
	}
	return nil
}

// endAsyncFlush returns the log to syncing every append, so that the next start expects all data on
// disk.
func (l *Log) endAsyncFlush() error {
	l.append.Lock()
	defer l.append.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if l.syncsAsync() || l.tail.writer == nil { // changed again, or a truncation will sync
		return nil
	}
	return l.expectSynced()
}

// expectSynced syncs the active segment and records in its header that all of it must be on disk.
// If there is no space for the header, the next start expects less, as before. The caller holds
// l.append.
func (l *Log) expectSynced() error {
	err := l.tail.writer.SyncRounds()
	if err == nil {
		return nil
	}
	if err = l.fail("sync segment", err); errors.Is(err, ErrNoSpace) {
		return nil
	}
	return err
}

// suspectEnd makes the next start in this boot treat the end of the log as lost. After a failed
// sync the kernel may drop acknowledged frames, and a log that just ends earlier looks intact. A
// machine crash may lose the marker file, which is harmless: the header then gives the same
// warning.
func (l *Log) suspectEnd() {
	if l.async.appends.Load() == 0 {
		return
	}
	file, err := l.options.FS.Create(filepath.Join(l.options.Dir, lostName))
	if err == nil {
		err = file.Close()
	}
	if err != nil && !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
		// The directory is gone.
		l.options.Logger.Error("could not note that the end of a log may be lost", "dir", l.options.Dir, "err", err)
	}
}

// mustSync reports whether entries of a kind are synced before they are acknowledged, whatever the
// flush interval. They decide who votes and what may be deleted, so manifests, checkpoints and
// votes depend on them.
func mustSync(kind segment.Kind) bool {
	switch kind {
	case segment.KindRecords, segment.KindNoop, segment.KindBarrier, segment.KindVoid:
		return false
	}
	return true
}
