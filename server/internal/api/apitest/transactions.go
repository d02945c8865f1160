package apitest

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// TransactionalBatch returns a transactional batch of one record with the key k.
func TransactionalBatch(producer int64, epoch int16, sequence int32, value string) []byte {
	return segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: []byte(value)}},
		segment.BuildOptions{Transactional: true, Producer: &segment.Producer{ID: producer, Epoch: epoch, Sequence: sequence}})
}

// Marker returns a commit or abort marker of a coordinator in term 7.
func Marker(producer int64, epoch int16, commit bool) []byte {
	m := segment.Marker{ProducerID: producer, Epoch: epoch, Commit: commit, Stamp: segment.TxnStamp{Term: 7, Offset: 1}}
	return segment.EncodeMarker(m, time.Now().UnixMilli())
}

// trackLocked follows the producers and their transactions. Unlike a real log, it rejects nothing.
func (l *Log) trackLocked(h segment.Header, frame []byte) {
	if h.ProducerID < 0 {
		return
	}
	p, known := l.producers[h.ProducerID]
	if !known {
		p = log.ProducerInfo{ID: h.ProducerID, LastSequence: -1, TransactionStart: -1, CoordinatorEpoch: -1}
	}
	p.Epoch, p.LastTimestamp = h.ProducerEpoch, h.MaxTimestamp
	if h.Attributes.Control() {
		m, err := segment.DecodeMarker(frame)
		if err != nil {
			panic(err)
		}
		if !m.Commit && p.TransactionStart >= 0 {
			l.aborted = append(l.aborted, segment.AbortedTransaction{ProducerID: p.ID, First: p.TransactionStart, Last: h.BaseOffset})
		}
		p.TransactionStart, p.CoordinatorEpoch = -1, int32(m.Stamp.Term)
	} else {
		p.LastSequence = h.LastSequence()
		if h.Attributes.Transactional() && p.TransactionStart < 0 {
			p.TransactionStart = h.BaseOffset
		}
	}
	l.producers[p.ID] = p
}

// ReadCommitted implements routing.Log.
func (l *Log) ReadCommitted(from, limit segment.Offset, maxBytes int64, minOne bool) (log.Slice, []segment.AbortedTransaction, error) {
	s, err := l.Read(from, limit, maxBytes, minOne)
	l.mu.Lock()
	defer l.mu.Unlock()
	aborted := slices.DeleteFunc(slices.Clone(l.aborted), func(a segment.AbortedTransaction) bool { return a.Last < from || a.First >= s.Next })
	slices.SortFunc(aborted, func(a, b segment.AbortedTransaction) int { return cmp.Compare(a.First, b.First) })
	return s, aborted, err
}

// Watermarks implements routing.Log.
func (l *Log) Watermarks() (high, lastStable segment.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	high = l.next - l.Uncommitted
	lastStable = high
	for _, p := range l.producers {
		if p.TransactionStart >= 0 {
			lastStable = min(lastStable, p.TransactionStart)
		}
	}
	return high, max(l.Start, lastStable)
}

// LastIndex implements routing.Log. Each frame is one entry.
func (l *Log) LastIndex() segment.Index {
	l.mu.Lock()
	defer l.mu.Unlock()
	return segment.Index(len(l.frames))
}

// InTransaction implements routing.Log.
func (l *Log) InTransaction(producer int64, epoch int16) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, known := l.producers[producer]
	return known && p.Epoch == epoch && p.TransactionStart >= 0
}

// ProducerEpoch implements routing.Log.
func (l *Log) ProducerEpoch(producer int64) (epoch int16, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, known := l.producers[producer]
	return p.Epoch, known
}

// Producers implements routing.Log.
func (l *Log) Producers() []log.ProducerInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Values(l.producers), func(a, b log.ProducerInfo) int { return cmp.Compare(a.ID, b.ID) })
}
