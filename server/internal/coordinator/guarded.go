package coordinator

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

// Transaction makes a write a part of a producer's transaction. Such a write is a batch of its own,
// which the log checks against the producer's state. If it fails that check, the write alone ends
// with ErrRejected and a *replication.VoidError.
type Transaction struct {
	// ProducerID and Epoch name the producer.
	ProducerID int64
	Epoch      int16
	// Marker, if set, is written instead of records, and ends the transaction.
	Marker *segment.Marker
	// Guard is what the log needs for its check.
	Guard log.TxnGuard
}

// TransactionStore is a Store that takes writes with a Transaction.
type TransactionStore interface {
	Store
	// AppendEach is AppendBatch for several batches, which reach the log in order but succeed or
	// fail one by one. They are in flight together, so that they share a round of replication.
	AppendEach(ctx context.Context, partition int32, term segment.Term, batches []Batch) []Outcome
	// LastIndex returns the index of the log's last entry, for log.TxnGuard.AskedAt. It returns
	// ErrNotCoordinator unless this broker is the ready leader in term.
	LastIndex(partition int32, term segment.Term) (segment.Index, error)
	// InTransaction reports whether a producer has a transaction open at the end of the log. It
	// fails like LastIndex. Neither waits, so a machine may call them with its lock held.
	InTransaction(partition int32, term segment.Term, producer int64, epoch int16) (bool, error)
}

// Outcome is what AppendBatch returns.
type Outcome struct {
	First segment.Offset
	Err   error
}

// Encode returns the batch as the log stores it. now is the timestamp of a marker. The records of a
// transaction have no sequence number: the coordinator orders them, not the producer.
func (b Batch) Encode(now time.Time) []byte {
	switch t := b.Transaction; {
	case t == nil:
		return segment.Build(b.Records, segment.BuildOptions{})
	case t.Marker != nil:
		return segment.EncodeMarker(*t.Marker, now.UnixMilli())
	default:
		producer := &segment.Producer{ID: t.ProducerID, Epoch: t.Epoch, Sequence: -1}
		return segment.Build(b.Records, segment.BuildOptions{Producer: producer, Transactional: true})
	}
}

// appendEach appends writes that have a Transaction, and notes the outcome in each.
func (s *Shard) appendEach(writes []*Write) {
	batches := make([]Batch, len(writes))
	for i, w := range writes {
		if batches[i].Transaction = w.Transaction; w.Transaction.Marker == nil {
			batches[i].Records = w.Records()
		}
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.AppendTimeout)
	defer cancel()
	for i, outcome := range s.cfg.Store.(TransactionStore).AppendEach(ctx, s.partition, s.term, batches) {
		writes[i].Offset, writes[i].err = outcome.First, outcome.Err
		var void *replication.VoidError
		if errors.Is(outcome.Err, ErrRejected) && !errors.As(outcome.Err, &void) {
			s.log.Warn(s.cfg.LogName+" refused a write", "err", outcome.Err)
		}
	}
}
