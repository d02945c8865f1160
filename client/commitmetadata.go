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
	if !s.namesDeadLetter() {
		return start
	}
	if start == nil {
		return new(s.config.runMark.AddTo(""))
	}
	return new(s.config.runMark.AddTo(*start))
}

// setMetadata gives each offset of a transaction its commitMetadata.
func (s *Subscription) setMetadata(request *kmsg.TxnOffsetCommitRequest) {
	for _, t := range request.Topics {
		for i := range t.Partitions {
			t.Partitions[i].Metadata = s.commitMetadata(t.Topic)
		}
	}
}

// namesDeadLetter reports whether commits name the dead-letter topic in their metadata.
func (s *Subscription) namesDeadLetter() bool {
	return s.config.runMark != (rules.RunMark{}) && !s.omitsRunMark.Load()
}

// deadLetterTooLong reports whether a commit may have failed because it named the dead-letter topic.
func (s *Subscription) deadLetterTooLong(commitErr error) bool {
	return s.config.runMark != (rules.RunMark{}) && errors.Is(commitErr, kerr.OffsetMetadataTooLarge)
}

// stopNamingDeadLetter has later commits leave the dead-letter topic out, since the offsets matter more.
func (s *Subscription) stopNamingDeadLetter() {
	stoppedBefore := s.omitsRunMark.Swap(true)
	if stoppedBefore {
		return
	}
	s.client.warner.warn("the name of the dead-letter topic does not fit into the brokers' offset.metadata.max.bytes, "+
		"so commits leave it out, and millrace group redrive does not find it", "group", s.config.group)
}

// renewMetadata commits the offsets of newly assigned partitions once more. Otherwise one without new
// records would keep the dead-letter topic of an earlier version of the program, or none.
func (s *Subscription) renewMetadata(ctx context.Context, assigned map[string]map[int32]kgo.Offset) {
	// Under ExactlyOnce, a commit that arrives late must not set back that of a transaction.
	if !s.namesDeadLetter() || s.exact != nil {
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

	// The next commit makes up for any failure of this one.
	err := s.kgo.CommitRecords(s.committing(ctx), positions...)
	if s.deadLetterTooLong(err) {
		s.stopNamingDeadLetter()
	}
}
