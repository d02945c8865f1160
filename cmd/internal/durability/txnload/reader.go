package txnload

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/internal/checker"
)

// The isolation levels, and the timestamp with which ListOffsets asks for the end of a log.
const (
	readUncommitted, readCommitted = 0, 1
	latest                         = -1
)

const (
	// fetchBytes is the usual bound of a fetch.
	fetchBytes = 1 << 20
	// The inspector deletes records in one round of trimOneIn.
	trimOneIn = 20
)

var decompressor = kgo.DefaultDecompressor()

func stableName(p checker.Partition) string { return "the last stable offset of " + p.String() }

func committedName(partition int32) string {
	return fmt.Sprintf("the committed offset of %s/%d", InputTopic, partition)
}

// fetch reads once at read_committed, and tells the history what it got.
func (c *client) fetch(ctx context.Context, p checker.Partition, from int64, maxBytes int32, wait time.Duration) (got []checker.Delivery, next int64, err error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.IsolationLevel, req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 12, readCommitted, 1, maxBytes, int32(wait.Milliseconds())
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.Number, from, maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	resp, err := c.call(ctx, leaderOf(p), req)
	if err != nil {
		if !retriable(err) && !is(err, kerr.OffsetOutOfRange) { // the inspector may have deleted it
			c.unexpected(req, err)
		}
		return nil, from, err
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted(), Topic: p.Topic, Partition: p.Number}
	read, next := kgo.ProcessFetchPartition(options, &resp.(*kmsg.FetchResponse).Topics[0].Partitions[0], decompressor, nil)
	if read.Err == nil && next > max(from, read.LastStableOffset) {
		read.Err = fmt.Errorf("it reaches offset %d, above the last stable offset %d", next, read.LastStableOffset)
	}
	if read.Err != nil {
		c.unexpected(req, fmt.Errorf("%s from offset %d: %w", p, from, read.Err))
		return nil, from, read.Err
	}
	for _, r := range read.Records {
		id, _ := strconv.Atoi(string(r.Value)) // 0 is no record's
		got = append(got, checker.Delivery{Offset: r.Offset, Record: checker.RecordID(id)})
	}
	c.history.Read(p, from, next, got)
	c.history.Reached(stableName(p), read.LastStableOffset)
	return got, next, nil
}

// logEnd asks once for the end of a log.
func (c *client) logEnd(ctx context.Context, p checker.Partition, isolation int8) (int64, error) {
	req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, IsolationLevel: isolation, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.Number, CurrentLeaderEpoch: -1, Timestamp: latest}},
	}}}
	resp, err := c.call(ctx, leaderOf(p), req)
	if err != nil {
		if !retriable(err) {
			c.unexpected(req, err)
		}
		return 0, err
	}
	return resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset, nil
}

// lastStable asks once for a last stable offset, which must not have gone back.
func (c *client) lastStable(ctx context.Context, p checker.Partition) (int64, error) {
	responded := c.history.Rising(stableName(p))
	offset, err := c.logEnd(ctx, p, readCommitted)
	if err == nil {
		responded(offset)
	}
	return offset, err
}

// committed asks once for the group's stable offset of an input partition, which must not have
// gone back. It returns 0 if there is none.
func (c *client) committed(ctx context.Context, partition int32) (int64, error) {
	responded := c.history.Rising(committedName(partition))
	req := &kmsg.OffsetFetchRequest{
		Version: 7, Group: Group, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: InputTopic, Partitions: []int32{partition}}},
	}
	resp, err := c.call(ctx, groupCoordinator(), req)
	if err != nil {
		if !retriable(err) {
			c.unexpected(req, err)
		}
		return 0, err
	}
	offset := resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset
	responded(offset)
	return max(offset, 0), nil
}

// follow is the loop of a partition's reader.
func (c *client) follow(ctx context.Context, p *partition) {
	for c.pause(ctx, c.config.Pause) {
		if _, next, err := c.fetch(ctx, p.Partition, p.read.Load(), fetchBytes, c.config.Patience/4); err == nil {
			p.read.Store(next)
		}
	}
}

// inspect is the loop of the inspector. Its reads begin and end in the middle of transactions, and
// in segments that were rolled, recovered, copied or compacted since the first reader was there.
func (c *client) inspect(ctx context.Context) {
	for c.pause(ctx, c.config.Pause) {
		p := c.partitions[c.rng.IntN(len(c.partitions))]
		end, err := c.lastStable(ctx, p.Partition)
		if start := p.trimmed.Load(); err == nil && start < end {
			_, _, _ = c.fetch(ctx, p.Partition, start+c.rng.Int64N(end-start), 64<<c.rng.IntN(8), 0)
		}
		done := p.read.Load()
		if p.Topic == InputTopic {
			copied, _ := c.committed(ctx, p.Number)
			done = min(done, copied)
		}
		if start := p.trimmed.Load(); p.Topic != TableTopic && start < done && c.oneIn(trimOneIn) {
			c.trim(ctx, p, start+c.rng.Int64N(done-start)/2)
		}
	}
}

// trim asks once to delete the records below an offset.
func (c *client) trim(ctx context.Context, p *partition, offset int64) {
	p.trimmed.Store(offset)
	req := &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: int32(c.config.Patience.Milliseconds()), Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: p.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.Number, Offset: offset}},
	}}}
	_, _ = c.call(ctx, leaderOf(p.Partition), req) // nothing depends on its effect
}
