package client

import (
	"context"
	"errors"
	"slices"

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

// compareRunMarks notes whether the offsets of newly assigned partitions have other marks than this Run
// commits, as after a version of the program with another DeadLetter, or with none.
func (s *Subscription) compareRunMarks(fetched *kmsg.OffsetFetchResponse) {
	var own rules.RunMark
	if s.namesDeadLetter() {
		own = s.config.runMark
	}

	stale := false
	for _, mark := range runMarksOf(fetched) {
		stale = stale || mark != own
		if mark.DeadLetter != "" && mark.DeadLetter != s.config.runMark.DeadLetter {
			s.warnOfEarlierDeadLetter(mark.DeadLetter)
		}
	}
	s.staleRunMarks.Store(stale)
}

// runMarksOf returns the different marks of the offsets in a response. That of an unmarked offset is zero.
func runMarksOf(fetched *kmsg.OffsetFetchResponse) (marks []rules.RunMark) {
	for _, group := range fetched.Groups {
		for _, topic := range group.Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode != 0 || p.Offset < 0 {
					continue
				}

				var mark rules.RunMark
				if p.Metadata != nil {
					mark = rules.ParseRunMark(*p.Metadata)
				}
				if !slices.Contains(marks, mark) {
					marks = append(marks, mark)
				}
			}
		}
	}
	return marks
}

// warnOfEarlierDeadLetter logs a dead-letter topic that the group's commits are about to stop naming.
func (s *Subscription) warnOfEarlierDeadLetter(topic string) {
	list := "millrace group dead-letters " + rules.ShellWord(s.config.group) + " --dead-letter " + rules.ShellWord(topic)
	s.client.warner.warnRarely("the group had a dead-letter topic that this Run has not, so no warning tells of letters that are left there",
		"group", s.config.group, "earlier", topic, "hint", "list them with: "+list)
}

// renewRunMarks commits the offsets of newly assigned partitions once more, if their marks are stale.
// A partition without new records would otherwise keep its mark.
func (s *Subscription) renewRunMarks(ctx context.Context, assigned map[string]map[int32]kgo.Offset) {
	if !s.staleRunMarks.Load() {
		return
	}
	positions := committedPositions(assigned)
	if len(positions) == 0 {
		return
	}
	<-s.opened

	if s.exact != nil {
		// A plain commit that arrives late could set back that of a transaction, so the next
		// transaction takes these offsets.
		for _, at := range positions {
			s.mark(at)
		}
		return
	}

	ctx, cancel := context.WithTimeout(ctx, coordinatorWait)
	defer cancel()

	// After any other failure, the partition's next commit or its next member renews the mark.
	err := s.sendCommit(ctx, positions)
	if s.deadLetterTooLong(err) {
		s.stopNamingDeadLetter()
		_ = s.sendCommit(ctx, positions)
	}
}

// committedPositions returns the last finished position of each partition that has a committed offset.
func committedPositions(assigned map[string]map[int32]kgo.Offset) (positions []*Record) {
	for topic, partitions := range assigned {
		for partition, offset := range partitions {
			committed := offset.EpochOffset()
			if committed.Offset >= 0 {
				positions = append(positions, &Record{Topic: topic, Partition: partition, LeaderEpoch: committed.Epoch, Offset: committed.Offset - 1})
			}
		}
	}
	return positions
}
