package log

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// checkpointAge is how long after a record was applied a checkpoint is begun that covers it.
	// It leaves five of the thirty seconds that are promised for writing it.
	checkpointAge = 25 * time.Second
	// checkpointerBytes bounds what all logs of a node have applied behind their checkpoints.
	checkpointerBytes = 1 << 30
	// checkpointWriters is how many checkpoints are written side by side: half of the syncs that
	// package vfs lets run at once, so that appends have the others.
	checkpointWriters = 8
)

// Checkpointer bounds what a node has to follow after a crash, however many logs it has and
// however large they are: the records of the last 30 seconds, and 1 GiB. Options.CheckpointBytes
// bounds one log only, and a thousand may each be just below that, for ever.
//
// From half of the bytes on it writes the checkpoints of the logs that have most. If the disk
// is too slow for that, Apply writes them itself at the limit, which holds producers back.
// A log that gets no records costs it nothing. All methods may be called concurrently.
type Checkpointer struct {
	limit  int64
	bytes  atomic.Int64 // the sum of Log.sinceCheckpoint
	wakeup chan struct{}

	mu  sync.Mutex         // a leaf: Log.mu is held around it
	due map[*Log]time.Time // the logs that have applied records since their checkpoints
}

// NewCheckpointer makes one, which writes nothing before Run.
func NewCheckpointer() *Checkpointer {
	return &Checkpointer{limit: checkpointerBytes, wakeup: make(chan struct{}, 1), due: map[*Log]time.Time{}}
}

// Run writes checkpoints until stop is closed. failed is told of a *FatalError, from any
// goroutine; after other errors the checkpoint is tried again later.
func (c *Checkpointer) Run(stop <-chan struct{}, failed func(error)) {
	var again <-chan time.Time
	for {
		select {
		case <-stop:
			return
		case <-c.wakeup:
		case <-again:
		}
		writeCheckpoints(c.choose(), stop, failed)
		c.mu.Lock()
		if again = nil; len(c.due) > 0 { // else the next log wakes it
			again = time.After(time.Second)
		}
		c.mu.Unlock()
	}
}

// choose lists the logs that need a checkpoint now.
func (c *Checkpointer) choose() (logs []*Log) {
	type young struct {
		log   *Log
		bytes int64
	}
	var rest []young
	now, bytes := time.Now(), c.bytes.Load()
	c.mu.Lock()
	for l, at := range c.due {
		if at.After(now) {
			rest = append(rest, young{log: l})
		} else {
			logs = append(logs, l)
		}
	}
	c.mu.Unlock()
	if bytes < c.limit/2 {
		return logs
	}
	for i, y := range rest {
		y.log.mu.RLock()
		rest[i].bytes = y.log.sinceCheckpoint
		y.log.mu.RUnlock()
	}
	slices.SortFunc(rest, func(a, b young) int { return cmp.Compare(b.bytes, a.bytes) })
	for ; len(rest) > 0 && bytes > c.limit/4; rest = rest[1:] {
		logs, bytes = append(logs, rest[0].log), bytes-rest[0].bytes
	}
	return logs
}

// writeCheckpoints returns when all are written, or stop is closed and those under way are.
func writeCheckpoints(logs []*Log, stop <-chan struct{}, failed func(error)) {
	var writers sync.WaitGroup
	defer writers.Wait()
	slots := make(chan struct{}, checkpointWriters)
	for _, l := range logs {
		select {
		case <-stop:
			return
		case slots <- struct{}{}:
		}
		writers.Go(func() {
			defer func() { <-slots }()
			if err := l.WriteCheckpoint(); errors.As(err, new(*FatalError)) {
				l.mu.Lock()
				l.resetUncheckpointedLocked() // it never will be, and is not to be tried again
				l.mu.Unlock()
				failed(err)
			}
		})
	}
}

func (c *Checkpointer) wake() {
	select {
	case c.wakeup <- struct{}{}:
	default:
	}
}

// addUncheckpointedLocked counts bytes that were applied behind the checkpoint. Only records make one
// due by age: an election adds a few bytes to every log of a node, which no start would notice.
func (l *Log) addUncheckpointedLocked(bytes int64, records bool) {
	if l.closed {
		return
	}
	l.sinceCheckpoint += bytes
	c := l.options.Checkpointer
	if c == nil {
		return
	}
	if records && !l.checkpointAwaited {
		l.checkpointAwaited = true
		c.mu.Lock()
		if c.due[l] = time.Now().Add(checkpointAge); len(c.due) == 1 {
			c.wake()
		}
		c.mu.Unlock()
	}
	if all := c.bytes.Add(bytes); all >= c.limit/2 && all-bytes < c.limit/2 {
		c.wake()
	}
}

// resetUncheckpointedLocked notes that a checkpoint of everything applied is on its way.
func (l *Log) resetUncheckpointedLocked() {
	if c := l.options.Checkpointer; c != nil {
		c.bytes.Add(-l.sinceCheckpoint)
		c.mu.Lock()
		delete(c.due, l)
		c.mu.Unlock()
	}
	l.sinceCheckpoint, l.rolled, l.checkpointAwaited = 0, false, false
}

// checkpointDueLocked reports whether Apply must write a checkpoint before it returns.
func (l *Log) checkpointDueLocked() bool {
	c := l.options.Checkpointer
	return l.rolled || l.sinceCheckpoint >= l.options.CheckpointBytes || c != nil && c.bytes.Load() >= c.limit
}
