package gateway

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication/metadata"
)

// The special timestamps of ListOffsets, and the isolation levels. All reads are readCommitted.
const (
	latest, earliest               = -1, -2
	readUncommitted, readCommitted = 0, 1
)

// Start and End are the ends of a log.
var Start, End = rules.Position{Origin: rules.AtStart}, rules.Position{Origin: rules.AtEnd}

// Seek returns a cursor over some partitions, or all if none is given. until is nil for no end.
// Neither position goes beyond what a partition has now.
func (t *Topic) Seek(ctx context.Context, partitions []int32, from rules.Position, until *rules.Position) (*Cursor, error) {
	c := &Cursor{topic: t.meta.ID, grows: len(partitions) == 0 && until == nil}
	if partitions = slices.Compact(slices.Sorted(slices.Values(partitions))); len(partitions) == 0 {
		for p := range t.Partitions() {
			partitions = append(partitions, p)
		}
	}
	if len(partitions) > MaxPartitions {
		return nil, errTooManyPartitions
	}
	for _, p := range partitions {
		if err := t.checkPartition(p); err != nil {
			return nil, err
		}
		c.ranges = append(c.ranges, offsetRange{partition: p, until: noEnd})
	}
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(concurrency)
	for i := range c.ranges {
		lookups.Go(func() (err error) {
			r := &c.ranges[i]
			if r.next, err = t.resolve(ctx, r.partition, from); err == nil && until != nil {
				r.until, err = t.resolve(ctx, r.partition, *until)
			}
			return err
		})
	}
	return c, lookups.Wait()
}

var errTooManyPartitions = errorf(kerr.InvalidRequest, "one read covers %d partitions at most: name some with partition", MaxPartitions)

// resolve leaves an absolute offset below the log's start as it is, so that the reader reports the gap.
func (t *Topic) resolve(ctx context.Context, partition int32, p rules.Position) (int64, error) {
	if p == Start {
		return t.listOffset(ctx, partition, earliest, readCommitted)
	}
	// The end is asked for first: a record that arrives after a search by time must not be passed.
	end, err := t.listOffset(ctx, partition, latest, readCommitted)
	log := rules.Bounds{End: end}
	switch {
	case err != nil || p == End:
		return end, err
	case p.Origin == rules.AtTime:
		log.Found, err = t.listOffset(ctx, partition, max(p.N, 0), readCommitted)
	case p.Origin != rules.AtOffset:
		log.Start, err = t.listOffset(ctx, partition, earliest, readCommitted)
	}
	log.High = max(end, log.Start, log.Found) // the log may have grown meanwhile
	return log.Offset(p), err
}

// Bounds returns what a group's seek to a position needs to know of some partitions, or of all if
// none is given. Unlike a read, a group may go into an open transaction.
func (t *Topic) Bounds(ctx context.Context, partitions []int32, to rules.Position) (map[int32]*rules.Bounds, error) {
	c, err := t.Seek(ctx, partitions, Start, &End)
	if err != nil {
		return nil, err
	}
	logs := map[int32]*rules.Bounds{}
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(concurrency)
	for _, r := range c.ranges {
		log := &rules.Bounds{Start: r.next, End: r.until}
		logs[r.partition] = log
		lookups.Go(func() (err error) {
			if log.High, err = t.listOffset(ctx, r.partition, latest, readUncommitted); err == nil && to.Origin == rules.AtTime {
				if log.Found, err = t.listOffset(ctx, r.partition, max(to.N, 0), readUncommitted); log.Found < 0 {
					log.Found = log.High // the records of an open transaction are older too
				}
			}
			return err
		})
	}
	return logs, lookups.Wait()
}

func (t *Topic) listRequest(timestamp int64, isolation int8, partitions ...int32) *kmsg.ListOffsetsRequest {
	topic := listedTopic(t.Name(), timestamp, partitions)
	return &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, IsolationLevel: isolation, Topics: []kmsg.ListOffsetsRequestTopic{topic}}
}

func listedTopic(name string, timestamp int64, partitions []int32) kmsg.ListOffsetsRequestTopic {
	topic := kmsg.ListOffsetsRequestTopic{Topic: name}
	for _, p := range partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: timestamp})
	}
	return topic
}

func (t *Topic) listOffset(ctx context.Context, partition int32, timestamp int64, isolation int8) (offset int64, err error) {
	request := t.listRequest(timestamp, isolation, partition)
	failure := t.atLeader(ctx, partition, time.Now().Add(leaderTimeout), func(node metadata.NodeID) *Error {
		response, err := t.request(ctx, node, request, maxResponse)
		if err != nil {
			return unreachable(partition, err)
		}
		topics := response.(*kmsg.ListOffsetsResponse).Topics
		if len(topics) == 0 || len(topics[0].Partitions) == 0 {
			return unreachable(partition, "the response lacks it")
		}
		offset = topics[0].Partitions[0].Offset
		return partitionError(partition, topics[0].Partitions[0].ErrorCode, nil)
	})
	if failure != nil {
		return 0, failure
	}
	return offset, nil
}

// Offsets returns what a position means in some partitions, or in all if none is given.
func (t *Topic) Offsets(ctx context.Context, partitions []int32, p rules.Position) (map[int32]int64, error) {
	c, err := t.Seek(ctx, partitions, p, nil)
	if err != nil {
		return nil, err
	}
	return c.Offsets(), nil
}
