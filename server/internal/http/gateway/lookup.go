package gateway

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/replication/metadata"
)

// The special timestamps of ListOffsets, and the isolation levels. All reads are readCommitted.
const (
	latest, earliest               = ops.Latest, ops.Earliest
	readUncommitted, readCommitted = ops.ReadUncommitted, ops.ReadCommitted
)

const (
	// partitionsPerLookup keeps a request short, also if its leader searches each partition by time.
	partitionsPerLookup = 32
	// lookupsAtOnce bounds the requests of one call. No budget counts the memory that they take.
	lookupsAtOnce = 4
)

// lookup is a ListOffsets request for some partitions of one leader, and what has come of it.
type lookup struct {
	leader     metadata.NodeID
	partitions []int32

	offsets  map[int32]int64
	failures []*Error
}

// listOffset is listOffsets for one partition.
func (t *Topic) listOffset(ctx context.Context, partition int32, timestamp int64, isolation int8) (int64, error) {
	offsets, err := t.listOffsets(ctx, []int32{partition}, timestamp, isolation)
	return offsets[partition], err
}

// listOffsets returns the offsets of partitions at a timestamp. It asks each leader for many at once,
// and asks again only for those that await a leader.
func (t *Topic) listOffsets(ctx context.Context, partitions []int32, timestamp int64, isolation int8) (map[int32]int64, error) {
	offsets := map[int32]int64{}
	if len(partitions) == 0 {
		return offsets, nil
	}

	missing := slices.Clone(partitions)
	failure := t.awaitLeaders(ctx, partitions[0], time.Now().Add(leaderTimeout), func() *Error {
		lookups, failures := t.planLookups(missing)
		unanswered := t.sendLookups(ctx, lookups, timestamp, isolation)
		if unanswered != nil {
			failures = append(failures, unanswered)
		}

		for _, l := range lookups {
			maps.Copy(offsets, l.offsets)
			failures = append(failures, l.failures...)
		}

		missing = slices.DeleteFunc(missing, func(partition int32) bool {
			_, found := offsets[partition]
			return found
		})
		return worstOf(failures)
	})
	if failure != nil {
		return nil, failure
	}
	return offsets, nil
}

// planLookups groups partitions by their leaders. Those without one are the failures.
func (t *Topic) planLookups(partitions []int32) (lookups []*lookup, failures []*Error) {
	led := map[metadata.NodeID][]int32{}
	for _, partition := range partitions {
		leader, failure := t.demandLeader(partition)
		if failure != nil {
			failures = append(failures, failure)
			continue
		}
		led[leader] = append(led[leader], partition)
	}

	for _, leader := range slices.Sorted(maps.Keys(led)) {
		for some := range slices.Chunk(led[leader], partitionsPerLookup) {
			lookups = append(lookups, &lookup{leader: leader, partitions: some})
		}
	}
	return lookups, failures
}

// sendLookups fills in the offsets and failures of each lookup. It stops at the first that gets no response,
// and returns why, so that a hung leader costs one timeout however many partitions it has.
func (t *Topic) sendLookups(ctx context.Context, lookups []*lookup, timestamp int64, isolation int8) *Error {
	senders, ctx := errgroup.WithContext(ctx)
	senders.SetLimit(lookupsAtOnce)
	for _, l := range lookups {
		senders.Go(func() error {
			request := offsetsRequest(ops.Lookup{Timestamp: timestamp, Isolation: isolation}, map[string][]int32{t.Name(): l.partitions})
			response, err := t.request(ctx, l.leader, request, maxResponse)
			if err != nil {
				return unreachable(l.partitions[0], err)
			}
			l.read(response.(*kmsg.ListOffsetsResponse))
			return nil
		})
	}

	unanswered, _ := errors.AsType[*Error](senders.Wait())
	return unanswered
}

// offsetsRequest returns the request for some partitions of each topic, in a version that all brokers have.
func offsetsRequest(lookup ops.Lookup, byTopic map[string][]int32) *kmsg.ListOffsetsRequest {
	query := ops.OffsetsQuery{Lookup: lookup}
	for topic, partitions := range byTopic {
		for _, p := range partitions {
			query.Partitions = append(query.Partitions, ops.Partition{Topic: topic, Index: p})
		}
	}

	request := query.Request()
	request.Version = 7
	return request
}

// read takes an offset or a failure for each of the lookup's partitions from the response.
func (l *lookup) read(response *kmsg.ListOffsetsResponse) {
	listed := map[int32]kmsg.ListOffsetsResponseTopicPartition{}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			listed[p.Partition] = p
		}
	}

	l.offsets = map[int32]int64{}
	for _, partition := range l.partitions {
		p, found := listed[partition]
		switch {
		case !found:
			l.failures = append(l.failures, unreachable(partition, "the response lacks it"))
		case p.ErrorCode != 0:
			l.failures = append(l.failures, partitionError(partition, p.ErrorCode, nil))
		default:
			l.offsets[partition] = p.Offset
		}
	}
}

// worstOf returns a failure that no new leader would end, or else the first, or nil for none.
func worstOf(failures []*Error) *Error {
	for _, failure := range failures {
		if !failure.awaitsLeader() {
			return failure
		}
	}

	if len(failures) == 0 {
		return nil
	}
	return failures[0]
}
