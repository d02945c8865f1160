package dispatch

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Ledger knows which of the records that a program was given it has not finished. Its methods may
// be called concurrently.
type Ledger struct {
	mu         sync.Mutex
	emptied    sync.Cond // a partition has no unfinished record any more
	partitions map[Partition]*window
}

// window is a partition from its first unfinished record on.
type window struct {
	slots    []slot // by offset; the first is not finished
	finished int    // of the slots
	next     kgo.EpochOffset
	first    Unfinished // as Unfinished last saw it
}

type slot struct {
	at       kgo.EpochOffset
	finished bool
}

// NewLedger returns an empty ledger.
func NewLedger() *Ledger {
	l := &Ledger{partitions: map[Partition]*window{}}
	l.emptied.L = &l.mu
	return l
}

func (l *Ledger) window(r *kgo.Record) *window {
	w := l.partitions[partitionOf(r)]
	if w == nil {
		w = &window{}
		l.partitions[partitionOf(r)] = w
	}
	return w
}

func (w *window) find(offset int64) (int, bool) {
	return slices.BinarySearchFunc(w.slots, offset, func(s slot, offset int64) int { return cmp.Compare(s.at.Offset, offset) })
}

// Begin notes that the program has been given a record.
func (l *Ledger) Begin(r *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.window(r)
	if r.Offset < w.next.Offset { // the position was reset: what lay beyond it is gone
		*w = window{}
	}
	w.slots = append(w.slots, slot{at: kgo.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset}})
	w.next = after(r)
}

// Skip notes a record that the program is not given, such as a transaction marker.
func (l *Ledger) Skip(r *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.window(r).next = after(r)
}

// Finish notes that the record at this position is finished. Any other position changes nothing.
func (l *Ledger) Finish(r *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.partitions[partitionOf(r)]
	if w == nil {
		return
	}
	i, ok := w.find(r.Offset)
	if !ok || w.slots[i].finished {
		return
	}
	w.slots[i].finished = true
	for w.finished++; len(w.slots) > 0 && w.slots[0].finished; w.finished-- {
		w.slots = w.slots[1:]
	}
	if w.finished > len(w.slots)/2 { // so that one unfinished record does not keep all later ones
		w.slots, w.finished = slices.DeleteFunc(w.slots, func(s slot) bool { return s.finished }), 0
	}
	if len(w.slots) == 0 {
		l.emptied.Broadcast()
	}
}

// Offsets returns, for each partition, the offset of its first unfinished record.
func (l *Ledger) Offsets() Offsets {
	l.mu.Lock()
	defer l.mu.Unlock()
	offsets := Offsets{}
	for name, w := range l.partitions {
		first := w.next
		if len(w.slots) > 0 {
			first = w.slots[0].at
		}
		setOffset(offsets, name, first)
	}
	return offsets
}

// Unfinished returns the first unfinished record of each partition. Since is when this method first
// returned it.
func (l *Ledger) Unfinished() []Unfinished {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []Unfinished
	for name, w := range l.partitions {
		all = w.appendFirst(all, name)
	}
	return all
}

func (w *window) appendFirst(all []Unfinished, name Partition) []Unfinished {
	if len(w.slots) == 0 {
		return all
	}
	if offset := w.slots[0].at.Offset; w.first.Since.IsZero() || w.first.Offset != offset {
		w.first = Unfinished{name, offset, time.Now()}
	}
	return append(all, w.first)
}

// Drain waits until the records of these partitions are finished, ctx ends or the timeout is over.
// It returns the first unfinished record of each partition.
func (l *Ledger) Drain(ctx context.Context, names map[string][]int32, timeout time.Duration) (left []Unfinished) {
	l.mu.Lock()
	defer l.mu.Unlock()
	await(ctx, &l.emptied, timeout, func() bool {
		left = nil
		for name, w := range named(l.partitions, names) {
			left = w.appendFirst(left, name)
		}
		return len(left) == 0
	})
	return left
}

// Remove forgets partitions.
func (l *Ledger) Remove(names map[string][]int32, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name := range named(l.partitions, names) {
		delete(l.partitions, name)
	}
	l.emptied.Broadcast()
}
