package coordinator

import (
	"context"
	"errors"

	"github.com/millrace/millrace/segment"
)

// Store is the replicated log of an internal topic. For one partition and term, a Runtime makes one
// call at a time.
type Store interface {
	// AppendBatch writes a batch after all earlier batches. It returns the offset of the first
	// record once the batch is durable on a majority and a Replay in the same term would deliver it.
	// It must reject the batch if the partition's term has changed when the batch takes its place in
	// the log (docs/internals/raft.md#checks-at-append).
	//
	// ErrNotCoordinator and ErrRejected promise that the batch is not in the log and never will be.
	// Any other error is an unknown outcome. AppendBatch must return soon after ctx ends.
	AppendBatch(ctx context.Context, partition int32, term segment.Term, b Batch) (first segment.Offset, err error)
	// Replay calls each for every record from the log start to the high watermark, in order, with
	// the header of the record's batch. It stops at the first error of each and returns it. It
	// returns ErrNotCoordinator unless this broker was the ready leader in term throughout.
	Replay(ctx context.Context, partition int32, term segment.Term, each func(segment.Header, segment.Record) error) error
}

// Batch is the content of one batch of the log.
type Batch struct {
	Records []segment.Record
	// Transaction is nil except in TransactionStore.AppendEach.
	Transaction *Transaction
}

// The errors of a Store, which may wrap them.
var (
	// ErrNotCoordinator reports that this broker does not lead the partition in the given term.
	// Nothing was written.
	ErrNotCoordinator = errors.New("groups: not the coordinator of this partition")
	// ErrRejected reports that the batch was not appended although this broker still leads: the
	// disk is full, the batch is too large, or its Transaction failed the log's check.
	ErrRejected = errors.New("groups: write refused")
	// ErrUnknownOutcome reports that the batch may or may not be in the log, now or later.
	ErrUnknownOutcome = errors.New("groups: outcome of the write is unknown")
)
