package keyindex

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

const (
	readBytes = 1 << 20
	// lockedEntries is how many records an index adds while checks and reads wait for its lock.
	lockedEntries = 512
	// pollInterval is how often an index looks at the log start, or at a batch that was unreadable.
	pollInterval = time.Second
)

// Log is what an Index needs of a log.Log.
type Log interface {
	Read(from, limit segment.Offset, maxBytes int64, minOne bool) (log.Slice, error)
	HighWatermark() segment.Offset
	StartOffset() segment.Offset
	Erased() uint64
	OnErase(note func(segment.Record)) (cancel func())
	Subscribe(ch chan<- struct{}) (cancel func())
}

// budget is what the indexes of a broker share.
type budget struct {
	used  atomic.Int64
	limit func() int64
	slots chan struct{} // a semaphore for inflating batches

	records recordCache
	lastID  atomic.Uint64 // of an Index
}

// Index follows the committed records of one replica. It is safe for concurrent use.
type Index struct {
	id       uint64 // unique in this broker
	log      Log
	settings *configs.Topic // only what never changes is used
	budget   *budget
	counted  atomic.Int64  // its share of budget.used
	readyIn  atomic.Uint64 // the last term in which it has reached the ready leader's high watermark
	created  time.Time     // the origin of the timeline's clock
	trimming atomic.Bool   // a trim of expired records is under way

	confirmed atomic.Pointer[confirmation] // the last that a read has got; nil before the first

	erasedAtStart uint64        // Log.Erased when the index was created
	outdated      chan struct{} // ends run; it has room for one signal

	// Only Set.expireKeys uses these.
	storedEnd segment.Offset // where the log ended when the index was created
	backdated bool           // the timeline has the ages of the records below that
	rolledAt  segment.Offset // where the log ended when this replica last proposed a roll

	// Only run uses these.
	sweptTo segment.Offset // the log start of the last sweep
	unswept int            // the shards that this sweep has yet to visit
	trimmed segment.Offset // a high watermark from after the trim to sweptTo
	entries []entry

	mu      sync.Mutex
	table   *table
	end     segment.Offset // table has all records below it
	moved   chan struct{}  // closed and replaced when end changes
	loaded  bool           // end has reached the high watermark
	failure error          // why the batch at end is unreadable
	overlay overlay
	partial bool // table has some records from end on too
	lookups []*lookup

	timeline timeline
	expiry   expiry // the last that this replica has decided as a leader
}

func newIndex(l Log, settings *configs.Topic, b *budget) *Index {
	return &Index{
		id: b.lastID.Add(1), log: l, settings: settings, budget: b, table: newTable(settings), moved: make(chan struct{}), created: time.Now(),
		erasedAtStart: l.Erased(), outdated: make(chan struct{}, 1),
	}
}

// run follows the log until ctx ends, a read has led to an erased record, or a batch that was unreadable
// can be read. A repair may have replaced more than that batch. The caller then starts a new Index.
func (x *Index) run(ctx context.Context, logger *slog.Logger) {
	defer func() { x.budget.used.Add(-x.counted.Load()) }()
	changed, tick := make(chan struct{}, 1), time.Tick(pollInterval)
	defer x.log.Subscribe(changed)()
	defer x.log.OnErase(x.forget)()
	for failed := false; ctx.Err() == nil; {
		err := x.follow(ctx)
		switch {
		case errors.Is(err, log.ErrClosed), ctx.Err() != nil: // the Set ends it
		case err == nil && failed:
			return
		case err != nil && !failed:
			logger.Error("the key index has stopped until the log is repaired", "offset", int64(x.end), "err", err)
			failed, changed = true, nil
			x.update(func() { x.failure, x.loaded = err, false })
		case err == nil && x.sweep():
			continue
		}
		select {
		case <-changed:
		case <-tick:
		case <-x.outdated:
			return
		case <-ctx.Done():
		}
	}
}

// update changes the index under its lock, and wakes those who wait.
func (x *Index) update(change func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	change()
	_, bytes := x.table.size()
	x.budget.used.Add(bytes - x.counted.Swap(bytes))
	close(x.moved)
	x.moved = make(chan struct{})
}

// forget takes a record that is about to be erased. If that is its key's last, the key is absent from now on.
func (x *Index) forget(r segment.Record) {
	if r.Key == nil {
		return
	}

	key := hashOf(r.Key)
	x.update(func() {
		if x.table.version(key, 0) == r.Offset {
			x.table.add(&entry{timer: timer{key: key}, tombstone: true})
		}
	})
}

// sweep does one step of freeing what the log start has passed, and reports whether there was one.
func (x *Index) sweep() bool {
	if start := x.log.StartOffset(); x.unswept == 0 && start > x.sweptTo {
		x.sweptTo, x.unswept = start, shardCount
		x.trimmed = x.log.HighWatermark()
		x.update(func() { x.timeline.dropBelow(start) })
	}
	if x.unswept == 0 {
		return false
	}
	if x.end < x.trimmed {
		// A key that was written again just before the trim would be absent until that is indexed.
		return false
	}

	x.unswept--
	x.update(func() { x.table.sweep(x.unswept, x.sweptTo) })
	return true
}

// follow indexes the records below the high watermark.
func (x *Index) follow(ctx context.Context) error {
	goal := x.log.HighWatermark()
	if goal > x.end {
		x.noteCommitted(goal)
	}

	for x.end < goal {
		if start := x.log.StartOffset(); x.end < start {
			x.advance(start)
		} else if err := cmp.Or(ctx.Err(), x.step(goal)); err != nil && x.end >= x.log.StartOffset() {
			return err
		}
	}

	if !x.loaded && x.failure == nil {
		x.update(func() { x.loaded = true })
	}
	return nil
}

// noteCommitted adds the records below a high watermark to the timeline.
func (x *Index) noteCommitted(end segment.Offset) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.timeline.note(end, time.Since(x.created))
}

// step indexes one read of the log.
func (x *Index) step(goal segment.Offset) error {
	slice, err := x.log.Read(x.end, goal, readBytes, true)
	if err != nil {
		return err
	}
	defer slice.Release()
	if !x.loaded || slice.Length > readBytes/16 { // a writer may be waiting for a small step
		x.budget.slots <- struct{}{}
		defer func() { <-x.budget.slots }()
	}
	frames, err := slice.Load()
	if err == nil {
		err = EachBatch(frames, x.addBatch)
	}
	if err == nil && slice.Next <= x.end {
		err = fmt.Errorf("the log has no batch at offset %d", x.end)
	}
	if err == nil {
		x.advance(slice.Next)
	}
	return err
}

func (x *Index) addBatch(h segment.Header, frame []byte) error {
	if h.Attributes.Control() {
		return nil
	}
	if c := x.accepted(h); c != nil {
		for i, w := range c.writes {
			x.add(entry{timer: timer{key: w.key, offset: c.base + segment.Offset(i)}, tombstone: w.tombstone})
		}
		return nil
	}
	var found directives
	var header func(key, value []byte)
	if x.settings.Schedule {
		header = found.note
	}
	return segment.Scan(frame, header, func(r *segment.Record) bool {
		e := entry{timer: timer{key: hashOf(r.Key), offset: r.Offset}, tombstone: r.Value == nil, claim: x.settings.Schedule && protocol.IsClaim(r.Key)}
		if x.settings.Schedule && !e.tombstone && !e.claim {
			var err error
			e.due, err = found.timing.Due(r.Timestamp)
			e.tombstone = err != nil // only an import can store it, and it was not pending at its source
			if found.timing.Next != nil {
				e.rule = new(hashOfRule(found.timing))
			}
		}
		if found = (directives{}); r.Key != nil {
			x.add(e)
		}
		return true
	})
}

// accepted returns the Check of a batch that this leader has appended, which spares inflating and
// hashing it again, or nil. A Check has no due times.
func (x *Index) accepted(h segment.Header) *Check {
	x.mu.Lock()
	defer x.mu.Unlock()
	i, found := slices.BinarySearchFunc(x.overlay.batches, h.BaseOffset, func(c *Check, base segment.Offset) int { return cmp.Compare(c.base, base) })
	if !found || x.settings.Schedule || x.overlay.term != segment.Term(h.LeaderEpoch) {
		return nil
	}
	return x.overlay.batches[i]
}

func (x *Index) add(e entry) {
	if x.entries = append(x.entries, e); len(x.entries) == lockedEntries {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.addEntriesLocked()
		x.partial = true
	}
}

func (x *Index) addEntriesLocked() {
	for i := range x.entries {
		x.table.add(&x.entries[i])
	}
	x.entries = x.entries[:0]
}

func (x *Index) advance(end segment.Offset) {
	x.update(func() {
		x.addEntriesLocked()
		for _, l := range x.lookups {
			l.version = x.table.version(l.key, l.start)
		}
		x.end, x.partial, x.lookups = end, false, nil
		x.overlay.dropBelow(end)
	})
}

// Await waits until the index has all records below an offset.
func (x *Index) Await(ctx context.Context, offset segment.Offset) error {
	for {
		x.mu.Lock()
		end, moved, failure := x.end, x.moved, x.failure
		x.mu.Unlock()
		if failure != nil {
			return fmt.Errorf("the key index has stopped at offset %d, which is unreadable; see: millrace cluster health", end)
		} else if end >= offset {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return fmt.Errorf("the key index is loading, and has reached offset %d of %d; try again", end, offset)
		}
	}
}

// EachBatch calls visit for each of some whole batches, until it fails.
func EachBatch(frames []byte, visit func(h segment.Header, frame []byte) error) error {
	for len(frames) > 0 {
		h, err := segment.DecodeHeader(frames)
		if err != nil {
			return err
		}
		size := min(h.FrameSize(), len(frames))
		if err := visit(h, frames[:size]); err != nil {
			return err
		}
		frames = frames[size:]
	}
	return nil
}
