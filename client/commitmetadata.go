package client

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/rules"
)

// commitMetadata returns what the member commits beside a topic's offsets, or nil.
func (s *Subscription) commitMetadata(topic string) *string {
	start := s.start.metadataOf(topic)
	if !s.marksCommits() {
		return start
	}
	if start == nil {
		return new(s.config.mark.AddTo(""))
	}
	return new(s.config.mark.AddTo(*start))
}

// setMetadata gives each offset of a transaction its commitMetadata.
func (s *Subscription) setMetadata(request *kmsg.TxnOffsetCommitRequest) {
	for _, t := range request.Topics {
		for i := range t.Partitions {
			t.Partitions[i].Metadata = s.commitMetadata(t.Topic)
		}
	}
}

// marksCommits reports whether commits name the dead-letter topic.
func (s *Subscription) marksCommits() bool {
	return s.config.mark != (rules.RunMark{}) && !s.markTooLarge.Load()
}

// dropMark has later commits leave the mark out, if a commit has failed for its size: the offsets
// matter more. It reports whether the commit is worth repeating.
func (s *Subscription) dropMark(commitErr error) bool {
	if s.config.mark == (rules.RunMark{}) || !errors.Is(commitErr, kerr.OffsetMetadataTooLarge) {
		return false
	}

	if !s.markTooLarge.Swap(true) {
		s.client.warner.warn("the name of the dead-letter topic does not fit into the brokers' offset.metadata.max.bytes, "+
			"so commits leave it out, and millrace group redrive does not find it", "group", s.config.group)
	}
	return true
}

// renewMark commits the offsets of newly assigned partitions once more. Otherwise one without new
// records would keep the mark of an earlier version of the program, or none.
func (s *Subscription) renewMark(ctx context.Context, assigned map[string]map[int32]kgo.Offset) {
	// Under ExactlyOnce, a commit that arrives late must not set back that of a transaction.
	if !s.marksCommits() || s.exact != nil {
		return
	}

	var positions []*Record
	for topic, partitions := range assigned {
		for partition, offset := range partitions {
			committed := offset.EpochOffset()
			if committed.Offset >= 0 {
				positions = append(positions, &Record{Topic: topic, Partition: partition, LeaderEpoch: committed.Epoch, Offset: committed.Offset - 1})
			}
		}
	}
	if len(positions) == 0 {
		return
	}

	<-s.opened
	ctx, cancel := context.WithTimeout(ctx, coordinatorWait)
	defer cancel()
	s.dropMark(s.kgo.CommitRecords(s.committing(ctx), positions...)) // the next commit makes up for any failure
}
