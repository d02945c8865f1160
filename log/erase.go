package log

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// This file removes chosen records from a log. It rewrites segments as compaction does, but only those that lose a
// record, and it changes nothing else: every batch and marker stays, if need be without records.

// Erasure is an order to remove some of a log's records.
type Erasure struct {
	// ID tells the order from all others, and is not 0.
	ID uint64
	// End and Term bound the order: no record from that offset on is chosen, and none of a later term. After a
	// forced recovery, other records have the same offsets.
	End  segment.Offset
	Term segment.Term

	// Offsets are those of chosen records, in ascending order.
	Offsets []segment.Offset
	// HasTime reports whether a timestamp is that of the record which Offsets has at an index. It may be nil.
	HasTime func(index int, timestamp int64) bool
	// HasKey reports whether the records with a key are chosen. It may be nil.
	HasKey func(key []byte) bool
}

// chooses reports whether the order removes a record of a batch.
func (e Erasure) chooses(batch segment.Header, r segment.Record) bool {
	if r.Offset >= e.End || batch.Term() > e.Term {
		return false
	}

	at, isListed := slices.BinarySearch(e.Offsets, r.Offset)
	if isListed && (e.HasTime == nil || e.HasTime(at, r.Timestamp)) {
		return true
	}
	return e.HasKey != nil && r.Key != nil && e.HasKey(r.Key)
}

// reaches reports whether the order may choose a record with an offset from base to before next.
func (e Erasure) reaches(base, next segment.Offset) bool {
	if base >= e.End {
		return false
	}

	first, _ := slices.BinarySearch(e.Offsets, base)
	return e.HasKey != nil || first < len(e.Offsets) && e.Offsets[first] < next
}

// Erasures are some orders for one log.
type Erasures []Erasure

// Reach reports whether an order may choose a record with an offset from base to before next.
func (orders Erasures) Reach(base, next segment.Offset) bool {
	return slices.ContainsFunc(orders, func(e Erasure) bool { return e.reaches(base, next) })
}

// Filter returns a batch without its chosen records, and how many are left.
func (orders Erasures) Filter(h segment.Header, frame []byte) (_ []byte, kept int, _ error) {
	return orders.filter(h, frame, nil)
}

// filter is Filter, and passes each chosen record to note, unless that is nil.
func (orders Erasures) filter(h segment.Header, frame []byte, note *func(segment.Record)) (_ []byte, kept int, _ error) {
	if h.Attributes.Control() || !orders.Reach(h.BaseOffset, h.NextOffset()) {
		return frame, int(h.NumRecords), nil
	}

	return segment.Filter(frame, func(r segment.Record) bool {
		isChosen := slices.ContainsFunc(orders, func(e Erasure) bool { return e.chooses(h, r) })
		if isChosen && note != nil {
			(*note)(r)
		}
		return !isChosen
	})
}

// ErasureWait is what a log waits for before it can carry out an order.
type ErasureWait int

// The reasons to wait, in the order in which they end.
const (
	// AwaitsRecords says that the log has not applied all records that the order covers.
	AwaitsRecords ErasureWait = iota
	// AwaitsRoll says that some of them are in the segment of the last applied entry.
	AwaitsRoll
	// AwaitsTransaction says that a transaction is open in their segments.
	AwaitsTransaction
	// AwaitsHorizon says that another member may still need their entries.
	AwaitsHorizon
	// AwaitsNothing says that Erase would carry the order out.
	AwaitsNothing
)

// Erased returns the id of the last order that this replica has carried out, or 0. A log that was seeded or
// repaired begins at 0 again.
func (l *Log) Erased() uint64 { return l.erased.Load() }

// OnErase has an erasure call note with each chosen record, at least once before it removes that record, until cancel is
// called. A log has one such function, which is the last that it was given. note must not keep the record's bytes.
func (l *Log) OnErase(note func(segment.Record)) (cancel func()) {
	l.onErase.Store(&note)
	return func() { l.onErase.CompareAndSwap(&note, nil) }
}

// ErasureWait returns what an order waits for. It does not read the disk.
func (l *Log) ErasureWait(order Erasure) ErasureWait {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.erasureWaitLocked(order)
}

func (l *Log) erasureWaitLocked(order Erasure) ErasureWait {
	end := l.erasureEndLocked(order)
	if l.highWatermark < end {
		return AwaitsRecords
	}

	covered := l.segmentsBelowLocked(end)
	if len(covered) == 0 {
		return AwaitsNothing
	}

	last := covered[len(covered)-1]
	bounds := l.boundsLocked(last)
	switch {
	case len(covered) == len(l.segments), l.applied <= bounds.last:
		return AwaitsRoll
	case l.lastStableLocked() < bounds.next:
		return AwaitsTransaction
	case l.horizon < bounds.last && !last.compacted:
		return AwaitsHorizon
	}
	return AwaitsNothing
}

// erasureEndLocked returns the offset from which on an order chooses nothing. That is below its End if a later term
// has begun there, and the log may then never reach that End.
func (l *Log) erasureEndLocked(order Erasure) segment.Offset {
	for _, start := range l.terms {
		if start.Term > order.Term && start.Index <= l.applied {
			return min(order.End, start.Offset)
		}
	}
	return order.End
}

// segmentsBelowLocked returns the segments that begin before an offset.
func (l *Log) segmentsBelowLocked(end segment.Offset) []*logSegment {
	n := slices.IndexFunc(l.segments, func(s *logSegment) bool { return s.base >= end })
	if n < 0 {
		n = len(l.segments)
	}
	return l.segments[:n:n]
}

// Erase carries out the orders after [Log.Erased] in one pass, up to the first that has to wait. orders are oldest
// first, and none may be missing. Once Erased has an order's id, no segment file has its records.
//
// Of with, it uses Now, Pace and Room. It does nothing while the log is being compacted, and its errors are those of
// [Log.Compact].
func (l *Log) Erase(orders []Erasure, with Cleaning) error {
	if !l.rewriting.TryLock() {
		return nil
	}
	defer l.rewriting.Unlock()

	l.reclaiming.Lock()
	defer l.reclaiming.Unlock()
	if err := l.usable(); err != nil {
		return err
	}

	for {
		// Segments that were trimmed, or replaced by a pass that ran out of space, may still have their files.
		if err := l.endSwap(); err != nil {
			return err
		}

		pass := l.planErasure(orders, with)
		if len(pass.orders) == 0 {
			return nil
		}

		err := pass.run()
		if errors.Is(err, errTrimmed) {
			continue
		}
		if err != nil {
			return l.corruption(err)
		}
		return l.markErased(pass.orders[len(pass.orders)-1].ID)
	}
}

// erasurePass reads the segments that some orders reach, and rewrites those that lose a record.
type erasurePass struct {
	*cleanerPass
	orders   Erasures
	segments []*logSegment
}

// planErasure returns the pass for the orders that need not wait.
func (l *Log) planErasure(orders []Erasure, with Cleaning) *erasurePass {
	l.mu.RLock()
	defer l.mu.RUnlock()

	pass := &erasurePass{cleanerPass: &cleanerPass{Cleaning: with, log: l}}
	done := slices.IndexFunc(orders, func(e Erasure) bool { return e.ID == l.Erased() })
	for _, order := range orders[done+1:] {
		if l.erasureWaitLocked(order) != AwaitsNothing {
			break
		}

		order.End = l.erasureEndLocked(order)
		if planted.ErasureIgnoresEnd && order.End > l.start {
			covered := l.segmentsBelowLocked(order.End)
			order.End = l.boundsLocked(covered[len(covered)-1]).next
		}
		pass.orders = append(pass.orders, order)
	}

	for _, s := range l.segments {
		if pass.orders.Reach(s.base, l.boundsLocked(s).next) {
			pass.segments = append(pass.segments, s)
		}
	}
	return pass
}

func (p *erasurePass) run() error {
	if err := p.pause(); err != nil {
		return err
	}

	for _, s := range p.segments {
		if planted.ErasureSkipsRewritten && s.compacted {
			continue
		}

		err := p.findLoss(s)
		if errors.Is(err, errLoses) {
			err = p.rewrite(s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findLoss returns errLoses if a segment has a chosen record.
func (p *erasurePass) findLoss(s *logSegment) error {
	if !p.log.has(s) {
		return errTrimmed
	}

	return p.read(s, func(h segment.Header, frame []byte) error {
		_, kept, err := p.orders.Filter(h, frame)
		if err == nil && kept < int(h.NumRecords) {
			return errLoses
		}
		return err
	})
}

// rewrite replaces a segment by one without the chosen records.
func (p *erasurePass) rewrite(old *logSegment) error {
	if err := p.log.checkpointBeyond(old); err != nil {
		return err
	}

	s := &segmentCleaner{cleanerPass: p.cleanerPass}
	copyAll := func() error {
		return p.read(old, func(h segment.Header, frame []byte) error {
			left, _, err := p.orders.filter(h, frame, p.log.onErase.Load())
			if err != nil {
				return err
			}
			return s.write(h, left)
		})
	}

	// Compaction goes on where it was, and its tombstones keep their times.
	var tombstones []segment.TombstoneRun
	if old.compacted {
		tombstones = old.header.Compacted.Tombstones
	}
	finish := func() (*segment.FileHeader, error) { return s.out.Finish(old.cleanTo(), tombstones) }

	return s.replace([]*logSegment{old}, copyAll, finish)
}

// markErased durably records that the orders up to the one with an id are carried out.
func (l *Log) markErased(id uint64) error {
	// A trim during the pass may have left files.
	if err := l.endSwap(); err != nil {
		return err
	}

	l.manifestLock.Lock()
	defer l.manifestLock.Unlock()

	next := l.manifest
	next.erased = id
	if err := l.writeManifestLocked(next); err != nil {
		return err
	}

	l.erased.Store(id)
	return nil
}

// Unerasable is what a replica's directory has beside its segments, and may hold records.
type Unerasable struct {
	// Torn has the paths of the bytes that a recovery has truncated.
	Torn []string
	// IsSeeding says that segments are being copied from another replica.
	IsSeeding bool
}

// FindUnerasable lists a replica's directory, which may be gone.
func FindUnerasable(fsys vfs.FS, dir string) (found Unerasable, _ error) {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return found, nil
	}

	for _, name := range names {
		if strings.HasSuffix(name, segment.TornSuffix) {
			found.Torn = append(found.Torn, filepath.Join(dir, name))
		}
	}
	found.IsSeeding = slices.Contains(names, stagingName)
	return found, err
}
