package log

import (
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/segment"
)

// TxnGuard is what the sender of a transactional batch or a marker knows that the frame does not
// say. It holds only in the Raft term in which it was made; the caller enforces that.
type TxnGuard struct {
	// Verified says that the transaction's coordinator has confirmed that the partition is in the
	// producer's ongoing transaction. A batch needs that only to open the transaction here.
	Verified bool
	// Stamp is the stamp of the coordinator's response.
	Stamp segment.TxnStamp
	// AskedAt is the log's LastIndex before the coordinator was asked.
	AskedAt segment.Index
	// SequenceFromZero says that the client starts each transaction at sequence number 0, as it
	// does from version 12 of Produce on.
	SequenceFromZero bool
	// EpochRaised says that the coordinator raised the producer's epoch for this marker.
	EpochRaised bool
	// Forced marks an operator's abort. Its marker has no stamp, so the coordinator's own marker
	// still passes later.
	Forced bool
}

// ending is what a marker says beyond its header, and what it ends.
type ending struct {
	commit bool
	stamp  segment.TxnStamp
	index  segment.Index // of the marker
	// first is the first offset of the transaction, or -1 if none was open. It is found when the
	// marker is added to the end of the log, because a seal covers unapplied entries too.
	first segment.Offset
}

// setMarker makes a control batch the marker at an index.
func (b *batch) setMarker(m segment.Marker, index segment.Index) {
	b.transactional, b.marker = true, &ending{commit: m.Commit, stamp: m.Stamp, index: index, first: -1}
}

// meet records which transaction a marker ends, given its producer's state before it, or nil.
func (e *ending) meet(s *segment.ProducerState) {
	if e.first = -1; s != nil && s.Open {
		e.first = s.First
	}
}

// aborted returns the transaction that a batch aborts, if any.
func (b *batch) aborted() (segment.AbortedTransaction, bool) {
	if b.marker == nil || b.marker.commit || b.marker.first < 0 {
		return segment.AbortedTransaction{}, false
	}
	return segment.AbortedTransaction{ProducerID: b.id, First: b.marker.first, Last: b.base}, true
}

// applyTransaction opens or ends a producer's transaction. It ignores epochs and stamps: the leader
// has judged those, and every replica must find the same transactions in the same frames, whatever
// it has forgotten about the producer.
func applyTransaction(s *segment.ProducerState, b batch) {
	s.Transactional = true
	switch {
	case b.marker != nil:
		s.Open, s.First = false, 0
		if b.marker.stamp.After(s.Stamp) {
			s.Stamp = b.marker.stamp
		}
	case !s.Open:
		s.Open, s.First = true, b.base
	}
}

// CheckTransaction checks a batch with a producer ID against the transactions at the end of the
// log, including the entries staged so far. It returns 0 if the batch may be staged, and otherwise
// the code of the void that takes its place. Call it for a marker instead of CheckSequence, and for
// any other batch after CheckSequence has accepted it. docs/internals/transactions.md#guards has
// the rules and their reasons.
func (a *Append) CheckTransaction(h segment.Header, frame []byte, g TxnGuard) segment.VoidCode {
	b := batchOf(h)
	if b.id < 0 || a.open == 0 && !b.transactional && !h.Attributes.Control() {
		return 0
	}
	l := a.log
	if h.Attributes.Control() {
		m, err := segment.DecodeMarker(frame)
		if err != nil {
			return segment.VoidNotInTransaction
		}
		l.mu.RLock()
		defer l.mu.RUnlock()
		return checkMarker(l.producers.atEnd(b.id), m, g)
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.producers.checkData(b, g, l.options.MaxOpenTransactions)
}

// checkData is CheckTransaction for a batch that is not a marker.
func (t *producerTable) checkData(b batch, g TxnGuard, maxOpen int) segment.VoidCode {
	s := t.atEnd(b.id)
	if s == nil {
		s = &segment.ProducerState{Epoch: b.epoch, SequenceUnknown: true}
	}
	switch {
	case b.epoch < s.Epoch:
		return segment.VoidFencedEpoch
	case s.Open && (!b.transactional || b.epoch > s.Epoch):
		return segment.VoidNotInTransaction
	case !b.transactional:
		return 0
	case g.Verified && s.Stamp.After(g.Stamp):
		return segment.VoidNotInTransaction // even if a later transaction is open
	case s.Open:
		return 0
	case !g.Verified || t.forgotten > g.AskedAt:
		return segment.VoidUnverified
	case g.SequenceFromZero && s.SequenceUnknown && b.first > 0:
		return segment.VoidOutOfOrderSequence
	case t.openAtEnd >= maxOpen:
		return segment.VoidTooManyTransactions
	}
	return 0
}

// checkMarker is CheckTransaction for a marker, whose producer's state may be nil.
func checkMarker(s *segment.ProducerState, m segment.Marker, g TxnGuard) segment.VoidCode {
	switch {
	case g.Forced && (m.Commit || m.Stamp != segment.TxnStamp{}):
		return segment.VoidNotInTransaction
	case g.Forced && s != nil && m.Epoch != s.Epoch:
		// A higher epoch would void the coordinator's marker, which then leaves no stamp.
		return segment.VoidFencedEpoch
	case g.Forced && (s == nil || !s.Open):
		return segment.VoidMarkerDone
	case g.Forced || s == nil:
		return 0
	case !m.Stamp.After(s.Stamp) && !planted.NoStampGuard, m.Epoch < s.Epoch, g.EpochRaised && m.Epoch == s.Epoch:
		return segment.VoidMarkerDone
	}
	return 0
}

// InTransaction reports whether a producer has a transaction of this epoch open at the end of the
// log. Its next batch then needs no verification, unless a marker comes first.
func (l *Log) InTransaction(producer int64, epoch int16) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	s := l.producers.atEnd(producer)
	return s != nil && s.Open && s.Epoch == epoch
}

// ProducerEpoch returns a producer's epoch at the end of the log, and whether the log knows it.
func (l *Log) ProducerEpoch(producer int64) (epoch int16, known bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if s := l.producers.atEnd(producer); s != nil {
		return s.Epoch, true
	}
	return 0, false
}

// Watermarks returns the high watermark and the last stable offset as of one moment. Every
// transaction with a record between the log start and the last stable offset has ended.
func (l *Log) Watermarks() (high, lastStable segment.Offset) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.highWatermark, l.lastStableLocked()
}

// lastStableLocked returns the last stable offset. Retention does not wait for an open transaction,
// so its first offset may be below the log start.
func (l *Log) lastStableLocked() segment.Offset {
	if oldest := l.producers.oldestOpen(); oldest != nil {
		return min(max(l.start, oldest.first), l.highWatermark)
	}
	return l.highWatermark
}

// OpenTransactions returns how many transactions are open as applied, and when this replica applied
// the first batch of the oldest, or opened the log if that was later. The producer's timestamps do
// not count, because they can be any time. The time is zero if no transaction is open.
func (l *Log) OpenTransactions() (count int, oldest time.Time) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if p := l.producers.oldestOpen(); p != nil {
		return l.producers.open.length, time.UnixMilli(p.opened)
	}
	return 0, time.Time{}
}
