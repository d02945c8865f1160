package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/server/internal/relay"
)

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// Compare orders partitions by topic and number.
func (p TopicPartition) Compare(other TopicPartition) int {
	return cmp.Or(cmp.Compare(p.Topic, other.Topic), cmp.Compare(p.Partition, other.Partition))
}

// Committed is a committed offset.
type Committed struct {
	TopicPartition
	Offset   int64  `json:"offset"`
	Metadata string `json:"metadata"`
}

// Member is who commits.
type Member struct {
	ID    string
	Epoch int32
}

// NoMember commits for a group that has no members.
var NoMember = Member{Epoch: -1}

// AtCoordinator sends an idempotent request to a group's coordinator, and again while that changes. check
// returns the error in a response.
func AtCoordinator[R kmsg.Response](ctx context.Context, c Client, group string, request kmsg.Request, check func(R) error) (response R, err error) {
	if len(group) == 0 || len(group) > math.MaxInt16 {
		return response, errorf(kerr.InvalidGroupID, "the id of a group has 1 to %d bytes", math.MaxInt16)
	}
	try := func() error {
		found, err := ops.FindCoordinator(ctx, c, group)
		if err != nil {
			return err
		}
		if found.ErrorCode != 0 {
			return Check(found.ErrorCode, found.ErrorMessage)
		}
		got, err := c.RequestBroker(ctx, found.NodeID, request)
		if err != nil {
			return err
		}
		response = got.(R)
		return check(response)
	}
	for deadline := time.Now().Add(leaderTimeout); ; <-time.After(retryPause) {
		err = try()
		changing := errors.Is(err, relay.ErrNotSent) || HasCode(err, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.NotCoordinator)
		if !changing || ctx.Err() != nil || time.Now().After(deadline) {
			return response, err
		}
	}
}

// Committed returns a group's committed offsets, in the topics that the caller may describe.
func (c Client) Committed(ctx context.Context, group string) (map[TopicPartition]Committed, error) {
	response, err := AtCoordinator(ctx, c, group, &kmsg.OffsetFetchRequest{Version: 7, Group: group},
		func(r *kmsg.OffsetFetchResponse) error { return Check(r.ErrorCode, nil) })
	if err != nil {
		return nil, err
	}
	all := map[TopicPartition]Committed{}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if at := (TopicPartition{t.Topic, p.Partition}); p.Offset >= 0 {
				all[at] = Committed{at, p.Offset, *cmp.Or(p.Metadata, new(string))}
			}
		}
	}
	return all, nil
}

// Commit commits offsets. Its error says how many were rejected.
func (c Client) Commit(ctx context.Context, group string, by Member, offsets []Committed) error {
	if len(offsets) == 0 {
		return nil
	}
	request := &kmsg.OffsetCommitRequest{Version: 9, Group: group, MemberID: by.ID, Generation: by.Epoch}
	for _, o := range slices.SortedFunc(slices.Values(offsets), func(a, b Committed) int { return a.Compare(b.TopicPartition) }) {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != o.Topic {
			request.Topics = append(request.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic})
		}
		t := &request.Topics[len(request.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: o.Partition, Offset: o.Offset, LeaderEpoch: -1, Metadata: &o.Metadata})
	}
	_, err := AtCoordinator(ctx, c, group, request, func(r *kmsg.OffsetCommitResponse) error {
		var failures []error
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				if by == NoMember && p.ErrorCode == kerr.UnknownMemberID.Code {
					return errorf(kerr.NonEmptyGroup, "the group has members, and only they can commit: stop them first")
				} else if p.ErrorCode != 0 {
					failures = append(failures, fmt.Errorf("topic %q, %w", t.Topic, partitionError(p.Partition, p.ErrorCode, nil)))
				}
			}
		}
		if len(failures) == 0 {
			return nil
		}
		return fmt.Errorf("%d of %d offsets are not acknowledged: %w", len(failures), len(offsets), failures[0])
	})
	return err
}

// ResetQueue sets the start offsets of a share group that has no members.
func (c Client) ResetQueue(ctx context.Context, group string, offsets []Committed) error {
	request := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	for _, o := range offsets {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != o.Topic {
			request.Topics = append(request.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: o.Topic})
		}
		t := &request.Topics[len(request.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: o.Partition, StartOffset: o.Offset})
	}
	_, err := AtCoordinator(ctx, c, group, request, func(r *kmsg.AlterShareGroupOffsetsResponse) error {
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				if failure := partitionError(p.Partition, p.ErrorCode, p.ErrorMessage); failure != nil {
					return fmt.Errorf("not all offsets are reset: topic %q, %w", t.Topic, failure)
				}
			}
		}
		return Check(r.ErrorCode, r.ErrorMessage)
	})
	return err
}
