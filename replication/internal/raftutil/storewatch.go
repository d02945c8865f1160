package raftutil

import (
	"sync"
	"time"
)

const (
	// StuckLimit is how long a StoreLogs may make no progress.
	StuckLimit = 1500 * time.Millisecond
	// StuckInterval is how often one that takes that long is looked at. With the
	// limit and an election it stays below the 3 s in which a leader with a hung disk
	// must be replaced.
	StuckInterval = 250 * time.Millisecond
)

// StoreWatch notices a StoreLogs that makes no progress. It costs a timer that is
// set and stopped for each call, nothing while there is none. The nil pointer
// watches nothing.
type StoreWatch struct {
	// steps counts what was done on the disk so far: a long StoreLogs writes and
	// syncs several times, and only the time since the last of them counts.
	steps func() uint64
	// stuck is called every StuckInterval while a call hangs. It must not wait for
	// raft, whose main goroutine may wait for it in end.
	stuck func()
	disk  *DiskHealth // is told about a call that hangs; may be nil

	Mu    sync.Mutex
	timer *time.Timer
	seen  uint64    // steps at the last look
	since time.Time // when they were first seen; zero while no call is under way
	// looked is when that was, and idle how long there was no progress, of which a look
	// adds two intervals at most: a process that was stopped, or got no processor, for a
	// minute has a call under way that could not return in that time.
	looked time.Time
	idle   time.Duration
	hangs  bool // the disk was told so
}

func NewStoreWatch(disk *DiskHealth, steps func() uint64, stuck func()) *StoreWatch {
	return &StoreWatch{disk: disk, steps: steps, stuck: stuck}
}

// Begin starts the watch over one call.
func (w *StoreWatch) Begin() {
	if w == nil {
		return
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	now := time.Now()
	w.seen, w.since, w.looked, w.idle = w.steps(), now, now, 0
	if w.timer == nil {
		w.timer = time.AfterFunc(StuckInterval, func() { w.look(time.Now()) })
		return
	}
	w.timer.Reset(StuckInterval)
}

// End ends it. When it returns, stuck is not running and is not called any more.
func (w *StoreWatch) End() {
	if w == nil {
		return
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.since = time.Time{}
	w.timer.Stop()
	w.progressLocked()
}

// look is what the timer calls.
func (w *StoreWatch) look(now time.Time) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if w.since.IsZero() {
		return // the call came back while this waited for the lock
	}
	w.idle += min(now.Sub(w.looked), 2*StuckInterval)
	w.looked = now
	if steps := w.steps(); steps != w.seen {
		w.seen, w.since, w.idle = steps, now, 0
		w.progressLocked()
	}
	if w.idle >= StuckLimit {
		if !w.hangs {
			w.hangs = true
			w.disk.hangs(w.since)
		}
		w.stuck()
	}
	w.timer.Reset(StuckInterval)
}

// progressLocked ends what was told about the call.
func (w *StoreWatch) progressLocked() {
	if w.hangs {
		w.hangs = false
		w.disk.recovers()
	}
}
