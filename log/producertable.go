package log

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"github.com/millrace/millrace/segment"
)

// producerTable holds a log's producer state in two layers: the applied state, which checkpoints
// store, and on top of it the state at the end of the log for producers with unapplied entries.
// Log.mu guards it.
type producerTable struct {
	limit   int
	applied map[int64]*list.Element // of *producer, in one of the next three lists
	// idempotent and idle are in LRU order, with the most recent writer at the back, and have limit
	// places each. So short-lived idempotent producers push out no transactional producer's stamp.
	idempotent list.List
	idle       list.List // transactional producers without an open transaction
	open       list.List // by first offset; never evicted
	// forgotten is the index of the newest marker whose producer was dropped. A verification from
	// before it proves nothing, because the stamp that would refute it may be gone.
	forgotten segment.Index
	clock     func() int64 // Options.Clock; nil where no one asks for producer.opened

	tail      map[int64]*tailState
	openAtEnd int // open transactions at the end of the log
}

// producer is a producer's applied state, and what only this process knows about it.
type producer struct {
	segment.ProducerState
	marked segment.Index // of its last marker, 0 if that came before Open
	opened int64         // Options.Clock when its open transaction was applied or loaded
	// idleSince is Options.Elapsed plus one at the first ExpireProducers since it wrote, or 0.
	idleSince int64
}

// tailState is a producer's state at the end of the log.
type tailState struct {
	segment.ProducerState
	unapplied int // entries, staged ones included
}

func newProducerTable(limit int, states []segment.ProducerState) *producerTable {
	t := &producerTable{limit: limit, applied: map[int64]*list.Element{}, tail: map[int64]*tailState{}}
	var open []*producer
	for _, s := range states {
		if p := (&producer{ProducerState: s}); s.Open {
			open = append(open, p)
		} else {
			t.insert(p)
		}
	}
	slices.SortFunc(open, func(a, b *producer) int { return cmp.Compare(a.First, b.First) })
	for _, p := range open {
		t.insert(p)
	}
	t.openAtEnd = len(open)
	return t
}

// startAt makes the table that of a log which was opened at a checkpoint's index.
func (t *producerTable) startAt(index segment.Index, clock func() int64) {
	t.forgotten, t.clock = index, clock
	for at := t.open.Front(); at != nil; at = at.Next() {
		at.Value.(*producer).opened = clock()
	}
}

// listOf returns the list in which a producer belongs.
func (t *producerTable) listOf(p *producer) *list.List {
	switch {
	case p.Open:
		return &t.open
	case p.Transactional:
		return &t.idle
	}
	return &t.idempotent
}

// insert adds a producer at the back of its list, and evicts the front if there is no place left.
func (t *producerTable) insert(p *producer) {
	in := t.listOf(p)
	t.applied[p.ID] = in.PushBack(p)
	if !p.Open && in.Len() > t.limit {
		t.drop(in.Front())
	}
	if p.Open && t.clock != nil {
		p.opened = t.clock()
	}
}

// drop forgets a producer that has no open transaction.
func (t *producerTable) drop(at *list.Element) {
	p := at.Value.(*producer)
	t.listOf(p).Remove(at)
	delete(t.applied, p.ID)
	t.forgotten = max(t.forgotten, p.marked)
}

// asApplied returns a producer's applied state, or nil.
func (t *producerTable) asApplied(id int64) *segment.ProducerState {
	if at, ok := t.applied[id]; ok {
		return &at.Value.(*producer).ProducerState
	}
	return nil
}

// atEnd returns a producer's state at the end of the log, or nil.
func (t *producerTable) atEnd(id int64) *segment.ProducerState {
	if s, ok := t.tail[id]; ok {
		return &s.ProducerState
	}
	return t.asApplied(id)
}

// oldestOpen returns the producer whose open transaction has the lowest first offset, or nil.
func (t *producerTable) oldestOpen() *producer {
	if at := t.open.Front(); at != nil {
		return at.Value.(*producer)
	}
	return nil
}

func (t *producerTable) checkSequence(b batch) Verdict { return checkSequence(t.atEnd(b.id), b) }

// knows reports whether a producer's next sequence number is known at the end of the log.
func (t *producerTable) knows(id int64) bool {
	s := t.atEnd(id)
	return s != nil && !s.SequenceUnknown
}

// add applies a batch to the state at the end of the log.
func (t *producerTable) add(b batch) {
	if b.id < 0 {
		return
	}
	s, ok := t.tail[b.id]
	if !ok {
		s = &tailState{ProducerState: firstState(b)}
		if before := t.asApplied(b.id); before != nil {
			s.ProducerState = *before
		}
		t.tail[b.id] = s
	}
	if b.marker != nil {
		b.marker.meet(&s.ProducerState)
	}
	wasOpen := s.Open
	applyBatch(&s.ProducerState, b)
	s.unapplied++
	switch {
	case s.Open && !wasOpen:
		t.openAtEnd++
	case wasOpen && !s.Open:
		t.openAtEnd--
	}
}

// apply moves the oldest added batch into the applied state.
func (t *producerTable) apply(b batch) {
	if b.id < 0 {
		return
	}
	if s, ok := t.tail[b.id]; ok {
		if s.unapplied--; s.unapplied == 0 {
			delete(t.tail, b.id)
		}
	}
	at, ok := t.applied[b.id]
	if !ok {
		p := &producer{ProducerState: firstState(b)}
		p.apply(b)
		t.insert(p)
		return
	}
	p := at.Value.(*producer)
	in := t.listOf(p)
	p.apply(b)
	if t.listOf(p) != in {
		in.Remove(at)
		t.insert(p)
	} else if !p.Open {
		in.MoveToBack(at)
	}
}

func (p *producer) apply(b batch) {
	applyBatch(&p.ProducerState, b)
	p.idleSince = 0
	if b.marker != nil {
		p.marked = b.marker.index
	}
}

// fold applies a frame of a walk over a segment, and returns the transaction that it aborts, if
// any. It is for a table without unapplied entries.
func (t *producerTable) fold(v segment.Visited) (segment.AbortedTransaction, bool) {
	b := batchOf(v.Header)
	if v.Marker != nil {
		b.setMarker(*v.Marker, v.Index)
		b.marker.meet(t.asApplied(b.id))
	}
	t.apply(b)
	return b.aborted()
}

// reset rebuilds the state at the end of the log from the applied state and these entries.
func (t *producerTable) reset(entries []entry) {
	clear(t.tail)
	t.openAtEnd = t.open.Len()
	for i := range entries {
		t.add(entries[i].batch)
	}
}

// snapshot returns the applied state, list by list.
func (t *producerTable) snapshot() []segment.ProducerState {
	states := make([]segment.ProducerState, 0, len(t.applied))
	for _, in := range []*list.List{&t.idempotent, &t.idle, &t.open} {
		for at := in.Front(); at != nil; at = at.Next() {
			states = append(states, at.Value.(*producer).ProducerState)
		}
	}
	return states
}

// after returns the applied state as it will be after these unapplied entries.
func (t *producerTable) after(entries ...[]entry) []segment.ProducerState {
	later := newProducerTable(t.limit, t.snapshot())
	for _, list := range entries {
		for i := range list {
			later.apply(list[i].batch)
		}
	}
	return later.snapshot()
}

// ExpireProducers forgets the producers that have written nothing for at least idle, and have no
// open transaction (producer.id.expiration.ms). It does not read the disk.
//
// The owner calls it periodically, on every replica. A producer's time runs from the first call
// after its last batch was applied, or after Open, by Options.Elapsed. So no replica ever forgets a
// producer early, whatever the batch's timestamps or the wall clock say, and an append reads no
// clock. Replicas forget at different times, which is harmless: only the leader judges a batch, and
// it accepts any sequence number of a producer that it has forgotten.
func (l *Log) ExpireProducers(idle time.Duration) {
	now := l.options.Elapsed() + 1
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.producers
	for _, in := range []*list.List{&t.idempotent, &t.idle} {
		for at := in.Back(); at != nil && at.Value.(*producer).idleSince == 0; at = at.Prev() {
			at.Value.(*producer).idleSince = now
		}
		for at := in.Front(); at != nil && now-at.Value.(*producer).idleSince > idle.Milliseconds(); {
			next := at.Next()
			if t.tail[at.Value.(*producer).ID] == nil { // otherwise it has just written again
				t.drop(at)
			}
			at = next
		}
	}
}
