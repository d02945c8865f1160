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

// Flusher syncs the logs of a node that do not sync each append, see
// Options.FlushInterval: each log once an interval, and only while it is written to. Run
// is its one goroutine. All methods may be called concurrently.
type Flusher struct {
	mu    sync.Mutex
	due   []flush // the next one first
	added chan struct{}
}

// flush is a log to be synced at a time.
type flush struct {
	at  time.Time
	log *Log
}

// NewFlusher makes a flusher, which does nothing before Run.
func NewFlusher() *Flusher { return &Flusher{added: make(chan struct{}, 1)} }

// Run syncs logs until stop is closed. failed is told of a *FatalError, after which the
// process must not go on. One log after the other: they share a disk, which has no more
// syncs a second for many callers than this one can ask for.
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

// next takes out a log whose time has come; without one it sets the timer.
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

// add has a log synced at a time.
func (f *Flusher) add(l *Log, at time.Time) {
	f.mu.Lock()
	place := len(f.due)
	for place > 0 && f.due[place-1].at.After(at) { // most have the same interval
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

// asyncFlush is how a log does without a sync for each append.
type asyncFlush struct {
	interval atomic.Int64 // time.Duration; 0: it syncs each append
	// due is when the flusher was to sync what was not synced first; nil without. It keeps the
	// monotonic clock: a disk that hangs must be noticed also where the other one was set back.
	due atomic.Pointer[time.Time]
	// appends counts those that were not synced.
	appends atomic.Uint64
}

// maxFlushDelay is how long a flush may be late before appends wait for the disk once more. Else a
// disk that hangs, or is too slow, would have ever more to lose, and nobody would notice: it is the
// wait of an append that makes a leader give up (docs/internals/failover.md#hung-disks).
const maxFlushDelay = time.Second

// SetFlushInterval changes Options.FlushInterval of a log that is used. It returns at
// once. A Commit that begins afterwards goes by it: if that syncs again, it syncs
// everything before as well, before it returns.
func (l *Log) SetFlushInterval(d time.Duration) {
	if before := l.async.interval.Swap(int64(d)); before != int64(d) && l.options.Flusher != nil {
		l.options.Flusher.add(l, time.Now()) // also where nothing more is appended
	}
}

// syncsAsync reports whether appends are synced later, by the flusher.
func (l *Log) syncsAsync() bool { return l.options.Flusher != nil && l.async.interval.Load() > 0 }

// flushOverdue reports whether the flusher should have synced the log long ago.
func (l *Log) flushOverdue() bool {
	due := l.async.due.Load()
	return due != nil && time.Since(*due) > maxFlushDelay
}

// noteUnsynced notes an append that was not synced.
func (l *Log) noteUnsynced() {
	l.async.appends.Add(1)
	l.flushIn(time.Duration(l.async.interval.Load()))
}

// flushIn has the log synced after a while, unless it is going to be already.
func (l *Log) flushIn(after time.Duration) {
	if at := time.Now().Add(after); l.async.due.CompareAndSwap(nil, &at) {
		l.options.Flusher.add(l, at)
	}
}

// flush makes durable what was committed before the call. Appends go on meanwhile.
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
		// The segment was cut in this moment, say. Another flush must come, or appends would
		// take this one for late, and sync themselves, for ever; until it has succeeded
		// they are right to.
		if l.usable() == nil {
			l.options.Flusher.add(l, time.Now().Add(maxFlushDelay))
		}
		return err
	}
	// In this order: an append that found a flush under way is seen here.
	l.async.due.Store(nil)
	if l.async.appends.Load() != appends {
		l.flushIn(time.Duration(l.async.interval.Load()))
	}
	return nil
}

// syncSegment syncs the segment being written; one that was sealed has been synced.
func (l *Log) syncSegment(p *logSegment, sync func(*segment.Reader) error) error {
	if p.sealed.Load() {
		return nil
	}
	h, err := l.files.acquire(l, p)
	if errors.Is(err, errTrimmed) { // it was sealed since we looked, and then removed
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

// endAsyncFlush has the next start expect everything on the disk.
func (l *Log) endAsyncFlush() error {
	l.append.Lock()
	defer l.append.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if l.syncsAsync() || l.tail.writer == nil { // another change, or a cut, which syncs
		return nil
	}
	return l.expectSynced()
}

// expectSynced syncs the segment being written and has the next start expect all of it on
// the disk, under l.append. Without space for a header it expects less, as before.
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

// suspectEnd has the next start of this boot take the end for lost. After a failed sync
// the kernel may drop frames that were acknowledged, and a log that just ends earlier looks
// whole. That a crash of the machine loses the file does not matter: the header speaks then.
func (l *Log) suspectEnd() {
	if l.async.appends.Load() == 0 {
		return
	}
	file, err := l.options.FS.Create(filepath.Join(l.options.Dir, lostName))
	if err == nil {
		err = file.Close()
	}
	if err != nil && !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) { // there is no folder any more
		l.options.Logger.Error("could not note that the end of a log may be lost", "dir", l.options.Dir, "err", err)
	}
}

// mustSync reports whether an entry is synced before it is answered in every log. They
// say who votes, and what may be removed: a manifest, a checkpoint and a vote rest on
// them.
func mustSync(kind segment.Kind) bool {
	switch kind {
	case segment.KindRecords, segment.KindNoop, segment.KindBarrier, segment.KindVoid:
		return false
	}
	return true
}
