package coordinator

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	// maxBatchBytes bounds a batch so that it fits a frame between brokers. The topic's
	// max.message.bytes applies to producers only.
	maxBatchBytes = 60 << 20
	// readBytes is how much of the log Replay reads at a time.
	readBytes = 1 << 20
	// maxInflatedBytes bounds a decompressed batch. Append never compresses.
	maxInflatedBytes = 100 << 20
	// confirmTimeout bounds how long Confirm waits for a majority.
	confirmTimeout = time.Second
)

// TopicStore is the TransactionStore over this broker's replicas of an internal topic. It is safe
// for concurrent use.
type TopicStore struct {
	cluster Cluster
	topic   string
}

// NewTopicStore returns the store of a topic, which need not exist yet.
func NewTopicStore(cluster Cluster, topic string) *TopicStore {
	return &TopicStore{cluster, topic}
}

// Partitions returns the topic's number of partitions, or 0 while it does not exist.
func (s *TopicStore) Partitions() int32 {
	t, ok := s.cluster.View().TopicNamed(s.topic)
	if !ok {
		return 0
	}
	return int32(len(t.Partitions))
}

// leader returns this broker's replica of a partition if it is the ready leader in term.
func (s *TopicStore) leader(partition int32, term segment.Term) (Replica, error) {
	var r Replica
	t, ok := s.cluster.View().TopicNamed(s.topic)
	if ok {
		r, ok = s.cluster.Replica(t.ID, partition)
	}
	if !ok {
		return nil, fmt.Errorf("find partition %d: %w", partition, ErrNotCoordinator)
	}
	if l := r.Leadership(); !l.Ready || l.Term != term {
		return nil, fmt.Errorf("partition %d in term %d: %w", partition, term, ErrNotCoordinator)
	}
	return r, nil
}

// Confirm returns nil if a majority confirms that this broker still leads the partition in term,
// and ErrNotCoordinator otherwise (docs/internals/failover.md#leader-confirmation).
func (s *TopicStore) Confirm(ctx context.Context, partition int32, term segment.Term) error {
	r, err := s.leader(partition, term)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if r.Confirm(ctx, term) != nil {
		return fmt.Errorf("partition %d in term %d: %w", partition, term, ErrNotCoordinator)
	}
	return nil
}

// AppendBatch implements Store.
func (s *TopicStore) AppendBatch(ctx context.Context, partition int32, term segment.Term, b Batch) (segment.Offset, error) {
	outcome := s.AppendEach(ctx, partition, term, []Batch{b})[0]
	return outcome.First, outcome.Err
}

// AppendEach implements TransactionStore.
func (s *TopicStore) AppendEach(ctx context.Context, partition int32, term segment.Term, batches []Batch) []Outcome {
	outcomes, proposals := make([]Outcome, len(batches)), make([]Proposal, len(batches))
	for i, b := range batches {
		proposals[i], outcomes[i].Err = s.propose(ctx, partition, term, b)
	}
	for i, proposal := range proposals {
		if outcomes[i].Err != nil {
			continue
		}
		select {
		case <-proposal.Done():
			result, err := proposal.Result()
			outcomes[i] = Outcome{result.Base, storeError(err)}
		case <-ctx.Done():
			outcomes[i].Err = fmt.Errorf("%w: %w", ErrUnknownOutcome, context.Cause(ctx))
		}
	}
	return outcomes
}

// propose queues a batch for the log. The guard ties it to the term in which the coordinator
// decided its content.
func (s *TopicStore) propose(ctx context.Context, partition int32, term segment.Term, b Batch) (Proposal, error) {
	r, err := s.leader(partition, term)
	if err != nil {
		return nil, err
	}
	frame, guard := b.Encode(time.Now()), replication.Guard{Term: term}
	if len(frame) > maxBatchBytes {
		return nil, fmt.Errorf("batch of %d bytes: %w", len(frame), ErrRejected)
	}
	if b.Transaction != nil {
		guard.Transaction = b.Transaction.Guard
	}
	return r.Propose(ctx, frame, guard), nil
}

// LastIndex implements TransactionStore.
func (s *TopicStore) LastIndex(partition int32, term segment.Term) (segment.Index, error) {
	r, err := s.leader(partition, term)
	if err != nil {
		return 0, err
	}
	return r.Log().LastIndex(), nil
}

// InTransaction implements TransactionStore.
func (s *TopicStore) InTransaction(partition int32, term segment.Term, producer int64, epoch int16) (bool, error) {
	r, err := s.leader(partition, term)
	if err != nil {
		return false, err
	}
	return r.Log().InTransaction(producer, epoch), nil
}

// storeError converts the error of a proposal to that of a Store.
func storeError(err error) error {
	var void *replication.VoidError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, replication.ErrUnknownOutcome):
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	case errors.As(err, &void) && void.Void.Code != segment.VoidStaleTerm:
		return fmt.Errorf("%w: %w", ErrRejected, err)
	case void != nil, errors.Is(err, replication.ErrNotLeader), errors.Is(err, replication.ErrClosed):
		return fmt.Errorf("%w: %w", ErrNotCoordinator, err)
	case errors.Is(err, vfs.ErrNoSpace):
		return fmt.Errorf("%w: %w", ErrRejected, err)
	default:
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
}

// Replay implements Store.
func (s *TopicStore) Replay(ctx context.Context, partition int32, term segment.Term, each func(segment.Header, segment.Record) error) error {
	r, err := s.leader(partition, term)
	if err != nil {
		return err
	}
	l := r.Log()
	// Read the high watermark anew each time: a write of unknown outcome may still be committed,
	// and compaction may then remove the record that it replaces.
	for next := l.StartOffset(); next < l.HighWatermark(); {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("load partition %d: %w", partition, err)
		}
		if next, err = replaySlice(l, next, l.HighWatermark(), each); err != nil {
			return fmt.Errorf("load partition %d: %w", partition, err)
		}
	}
	_, err = s.leader(partition, term) // so that all of it was this term's log
	return err
}

// replaySlice delivers the records of one read and returns the offset at which to continue.
func replaySlice(l Log, from, limit segment.Offset, each func(segment.Header, segment.Record) error) (segment.Offset, error) {
	slice, err := l.Read(from, limit, readBytes, true)
	if err != nil {
		return from, err
	}
	defer slice.Release()
	if slice.Next <= from {
		return from, fmt.Errorf("read at offset %d of %d made no progress", from, limit)
	}
	frames, err := slice.Load()
	if err != nil {
		return from, err
	}
	for len(frames) > 0 {
		h, err := segment.DecodeHeader(frames)
		if err != nil {
			return from, err
		}
		if h.FrameSize() > len(frames) {
			return from, fmt.Errorf("batch at offset %d is cut short", h.BaseOffset)
		}
		batch, err := segment.Records(frames[:h.FrameSize()], maxInflatedBytes)
		if err != nil {
			return from, err
		}
		frames = frames[h.FrameSize():]
		for _, record := range batch {
			if record.Offset < from {
				continue
			}
			if err := each(h, record); err != nil {
				return from, err
			}
		}
	}
	return slice.Next, nil
}
