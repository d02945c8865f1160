package groups

import (
	"context"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// Store is the replicated log of the partitions of __consumer_offsets. For one partition and term,
// the Coordinator makes one call at a time.
type Store interface {
	// Append writes the records as one batch after all earlier batches. It returns nil once the
	// batch is durable on a majority and a Load in the same term would deliver it. It must reject
	// the batch if the partition's term has changed when the batch takes its place in the log
	// (docs/internals/raft.md#checks-at-append).
	//
	// ErrNotCoordinator and ErrRefused promise that the batch is not in the log and never will be.
	// Any other error, such as ErrUnknownOutcome, is an unknown outcome. Append must return soon
	// after ctx ends, with an unknown outcome.
	Append(ctx context.Context, partition int32, term segment.Term, records []segment.Record) error
	// Load calls each for every record from the log start to the high watermark of the ready leader
	// of term, in order. each does not keep a record's bytes. Load stops at the first error of each
	// and returns it. It returns ErrNotCoordinator if the term is over.
	Load(ctx context.Context, partition int32, term segment.Term, each func(segment.Record) error) error
}

// The errors of a Store, which may wrap them.
var (
	// ErrNotCoordinator reports that this broker no longer leads the partition in the given term.
	// Nothing was written.
	ErrNotCoordinator = coordinator.ErrNotCoordinator
	// ErrRefused reports that the batch was rejected although this broker still leads: the disk is
	// full, or the batch is too large. It is not in the log and never will be.
	ErrRefused = coordinator.ErrRejected
	// ErrUnknownOutcome reports that the batch may or may not be in the log, now or later.
	ErrUnknownOutcome = coordinator.ErrUnknownOutcome
)

// runtimeStore adapts a Store to the runtime, which replays each record with its batch header.
func runtimeStore(s Store) coordinator.Store {
	if full, ok := s.(coordinator.Store); ok {
		return full
	}
	return headerlessStore{s}
}

// headerlessStore replays a Store, whose Load has no batch headers, as if no batch had a producer.
type headerlessStore struct{ Store }

// AppendBatch returns the offset -1, because a Store does not tell.
func (s headerlessStore) AppendBatch(ctx context.Context, partition int32, term segment.Term, b coordinator.Batch) (segment.Offset, error) {
	return -1, s.Append(ctx, partition, term, b.Records)
}

func (s headerlessStore) Replay(ctx context.Context, partition int32, term segment.Term, each func(segment.Header, segment.Record) error) error {
	header := segment.Header{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1}
	return s.Load(ctx, partition, term, func(r segment.Record) error { return each(header, r) })
}

// Topic is what the coordinator needs to know about a topic.
type Topic struct {
	// Name is the name, which the keys of committed offsets hold.
	Name string
	// ID is the id, which newer requests use instead.
	ID segment.TopicID
	// Created is the metadata index of the record that created the topic. A topic
	// deleted and created again under its name has a larger one.
	Created uint64
	// FirstEpoch is its lowest leader epoch, which is above those of earlier topics of its name.
	FirstEpoch int32
	// Partitions is the number of partitions, numbered from 0.
	Partitions int32
}
