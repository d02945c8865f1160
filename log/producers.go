package log

import (
	"cmp"
	"container/list"
	"math"
	"slices"

	"github.com/millrace/millrace/segment"
)

// Outcome classifies an idempotent producer's batch against the end of the log.
type Outcome uint8

const (
	// Accepted means that the batch has the next sequence numbers.
	Accepted Outcome = iota
	// Duplicate means that the batch is already in the log, at Verdict.Offset.
	Duplicate
	// OutOfOrder means that sequence numbers are missing before the batch.
	OutOfOrder
	// Fenced means that a newer epoch of the producer is known.
	Fenced
	// DuplicateTooOld means that the batch is already in the log, at an offset that is no longer
	// remembered.
	DuplicateTooOld
)

// outcomeNames are the texts of Outcome.
var outcomeNames = [...]string{"accepted", "duplicate", "out of order", "fenced", "duplicate, too old"}

// String returns the outcome in words.
func (o Outcome) String() string {
	if int(o) < len(outcomeNames) {
		return outcomeNames[o]
	}
	return "unknown outcome"
}

// Verdict is the result of Append.CheckSequence.
type Verdict struct {
	// Outcome says what to do with the batch.
	Outcome Outcome
	// Offset is the base offset of the first copy of a Duplicate, else -1.
	Offset segment.Offset
}

// ProducerInfo describes an idempotent producer as applied.
type ProducerInfo struct {
	// ID is the producer ID.
	ID int64
	// Epoch is its newest epoch.
	Epoch int16
	// LastSequence is the sequence number of its last record, -1 without one.
	LastSequence int32
	// LastTimestamp is the largest timestamp of its last batch, in milliseconds.
	LastTimestamp int64
}

// batch is what a record entry says about its producer.
type batch struct {
	id        int64
	epoch     int16
	first     int32 // sequence of the first record, or -1
	records   int32
	timestamp int64
	base      segment.Offset
}

func batchOf(h segment.Header) batch {
	if h.Kind() != segment.KindRecords {
		return batch{id: -1}
	}
	return batch{
		id: h.ProducerID, epoch: h.ProducerEpoch, first: h.BaseSequence, records: h.LastOffsetDelta + 1,
		timestamp: h.MaxTimestamp, base: h.BaseOffset,
	}
}

// sequenceMask wraps sequence numbers: after math.MaxInt32 comes 0 (KIP-98).
const sequenceMask = math.MaxInt32

// applyBatch updates a producer's state with a batch from the log. The sequence check happened
// before the batch was appended.
func applyBatch(s *segment.ProducerState, b batch) {
	if b.epoch < s.Epoch {
		return // accepted by a leader that had forgotten the newer epoch
	}
	if b.epoch > s.Epoch {
		*s = segment.ProducerState{ID: s.ID, Epoch: b.epoch}
	}
	s.LastTimestamp = b.timestamp
	if b.first < 0 { // a transaction marker
		return
	}
	if s.Count > 0 && b.first != nextSequence(s) {
		s.Count, s.Accepted = 0, 0 // also forgotten by the leader: earlier batches are unknown
	}
	if s.Count == segment.RememberedBatches {
		copy(s.Batches[:], s.Batches[1:])
		s.Count--
	}
	s.Batches[s.Count] = segment.BatchSpan{First: b.first, Records: b.records, Base: b.base}
	s.Count++
	s.Accepted += int64(b.records)
}

// nextSequence returns the sequence number after the last record. The state must have batches.
func nextSequence(s *segment.ProducerState) int32 {
	last := s.Batches[s.Count-1]
	return int32((int64(last.First) + int64(last.Records)) & sequenceMask)
}

// checkSequence checks a batch against its producer's state, which may be nil. The rules are
// Kafka's (ProducerAppendInfo and ProducerStateEntry), with two differences. A duplicate whose
// offset is forgotten is distinguished from a gap. And it is reported as a duplicate only if its
// records are known to have been accepted, because clients treat that response as success.
func checkSequence(s *segment.ProducerState, b batch) Verdict {
	no := segment.Offset(-1)
	switch {
	case s == nil:
		return Verdict{Accepted, no} // also if its state was evicted
	case b.epoch < s.Epoch:
		return Verdict{Fenced, no}
	case b.first < 0:
		return Verdict{Accepted, no}
	case b.epoch > s.Epoch || s.Count == 0:
		if b.first != 0 {
			return Verdict{OutOfOrder, no}
		}
		return Verdict{Accepted, no}
	}
	for _, span := range s.Batches[:s.Count] {
		if span.First == b.first && span.Records == b.records {
			return Verdict{Duplicate, span.Base}
		}
	}
	next := nextSequence(s)
	if b.first == next {
		return Verdict{Accepted, no}
	}
	back := (int64(next) - int64(b.first)) & sequenceMask
	remembered := int64(0)
	for _, span := range s.Batches[:s.Count] {
		remembered += int64(span.Records)
	}
	if back <= min(s.Accepted, sequenceMask/2) && back-int64(b.records) >= remembered {
		return Verdict{DuplicateTooOld, no}
	}
	return Verdict{OutOfOrder, no}
}

// producerTable holds a log's producer state in two layers: the applied state, which checkpoints
// store, and on top of it the state at the end of the log for producers with unapplied entries.
// Log.mu guards it.
type producerTable struct {
	limit   int
	applied map[int64]*list.Element // of *segment.ProducerState
	recent  *list.List              // LRU order, most recent writer at the back
	tail    map[int64]*tailState
}

// tailState is a producer's state at the end of the log.
type tailState struct {
	segment.ProducerState
	unapplied int // entries, staged ones included
}

func newProducerTable(limit int, states []segment.ProducerState) *producerTable {
	t := &producerTable{limit: limit, applied: map[int64]*list.Element{}, recent: list.New(), tail: map[int64]*tailState{}}
	for _, s := range states {
		t.applied[s.ID] = t.recent.PushBack(&s)
	}
	t.evict()
	return t
}

func (t *producerTable) evict() {
	for t.recent.Len() > t.limit {
		oldest := t.recent.Remove(t.recent.Front()).(*segment.ProducerState)
		delete(t.applied, oldest.ID)
	}
}

func (t *producerTable) checkSequence(b batch) Verdict {
	if s, ok := t.tail[b.id]; ok {
		return checkSequence(&s.ProducerState, b)
	}
	if s, ok := t.applied[b.id]; ok {
		return checkSequence(s.Value.(*segment.ProducerState), b)
	}
	return checkSequence(nil, b)
}

// knows reports whether there is state of a producer at the end of the log.
func (t *producerTable) knows(id int64) bool {
	_, tail := t.tail[id]
	_, applied := t.applied[id]
	return tail || applied
}

// add applies a batch to the state at the end of the log.
func (t *producerTable) add(b batch) {
	if b.id < 0 {
		return
	}
	s, ok := t.tail[b.id]
	if !ok {
		s = &tailState{ProducerState: segment.ProducerState{ID: b.id, Epoch: b.epoch}}
		if before, ok := t.applied[b.id]; ok {
			s.ProducerState = *before.Value.(*segment.ProducerState)
		}
		t.tail[b.id] = s
	}
	applyBatch(&s.ProducerState, b)
	s.unapplied++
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
	if ok {
		t.recent.MoveToBack(at)
	} else {
		at = t.recent.PushBack(&segment.ProducerState{ID: b.id, Epoch: b.epoch})
		t.applied[b.id] = at
		t.evict()
	}
	applyBatch(at.Value.(*segment.ProducerState), b)
}

// reset rebuilds the state at the end of the log from the applied state and these entries.
func (t *producerTable) reset(entries []entry) {
	clear(t.tail)
	for i := range entries {
		t.add(entries[i].batch)
	}
}

// snapshot returns the applied state, with the most recent writer last.
func (t *producerTable) snapshot() []segment.ProducerState {
	states := make([]segment.ProducerState, 0, t.recent.Len())
	for at := t.recent.Front(); at != nil; at = at.Next() {
		states = append(states, *at.Value.(*segment.ProducerState))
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

// Producers lists the idempotent producers as applied, by id.
func (l *Log) Producers() []ProducerInfo {
	l.mu.RLock()
	states := l.producers.snapshot()
	l.mu.RUnlock()
	infos := make([]ProducerInfo, len(states))
	for i, s := range states {
		infos[i] = ProducerInfo{ID: s.ID, Epoch: s.Epoch, LastSequence: -1, LastTimestamp: s.LastTimestamp}
		if s.Count > 0 {
			last := s.Batches[s.Count-1]
			infos[i].LastSequence = int32((int64(last.First) + int64(last.Records) - 1) & sequenceMask)
		}
	}
	slices.SortFunc(infos, func(a, b ProducerInfo) int { return cmp.Compare(a.ID, b.ID) })
	return infos
}
