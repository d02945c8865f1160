package gateway

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/recordtext"
)

// The special timestamps of ListOffsets, and the isolation level of all reads.
const (
	latest, earliest = -1, -2
	readCommitted    = 1
)

// Position names an offset in each partition.
type Position struct {
	absolute bool
	from     int64 // a timestamp of ListOffsets, unless absolute
	offset   int64 // from there
}

// Start and End are the ends of a log.
var Start, End = Position{from: earliest}, Position{from: latest}

// ParsePosition reads start, end, an offset, +N, -N or @TIME, as the command line does.
func ParsePosition(text string, now time.Time) (Position, bool) {
	n, err := strconv.ParseInt(text, 10, 63)
	switch {
	case text == "start":
		return Start, true
	case text == "end":
		return End, true
	case err == nil && text[0] == '+':
		return Position{from: earliest, offset: n}, true
	case err == nil && text[0] == '-':
		return Position{from: latest, offset: n}, true
	case err == nil:
		return Position{absolute: true, offset: n}, true
	}
	text, marked := strings.CutPrefix(text, "@")
	at, ok := recordtext.ParseTime(text, now, marked)
	return AtTime(at.UnixMilli()), ok
}

// AtTime is the first record at or after a time, or else the end.
func AtTime(millis int64) Position { return Position{from: max(millis, 0)} }

// Seek returns a cursor over some partitions, or all if none is given. until is nil for no end.
// Neither position goes beyond what a partition has now.
func (t *Topic) Seek(ctx context.Context, partitions []int32, from Position, until *Position) (*Cursor, error) {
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
func (t *Topic) resolve(ctx context.Context, partition int32, p Position) (int64, error) {
	if p == Start {
		return t.listOffset(ctx, partition, earliest)
	}
	// The end is asked for first: a record that arrives after a search by time must not be passed.
	end, err := t.listOffset(ctx, partition, latest)
	switch {
	case err != nil || p == End:
		return end, err
	case p.absolute:
		return min(p.offset, end), nil
	case p.from == latest:
		start, err := t.listOffset(ctx, partition, earliest)
		return max(start, end+p.offset), err
	}
	found, err := t.listOffset(ctx, partition, p.from)
	if found < 0 {
		return end, err
	}
	return min(found+p.offset, max(end, found)), err
}

func (t *Topic) listOffset(ctx context.Context, partition int32, timestamp int64) (offset int64, err error) {
	request := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, IsolationLevel: readCommitted, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: t.Name(), Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}}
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
func (t *Topic) Offsets(ctx context.Context, partitions []int32, p Position) (map[int32]int64, error) {
	c, err := t.Seek(ctx, partitions, p, nil)
	if err != nil {
		return nil, err
	}
	return c.Offsets(), nil
}
