package rawclient

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/checker"
)

// The isolation levels.
const ReadUncommitted, ReadCommitted = 0, 1

var decompressor = kgo.DefaultDecompressor()

// Decode returns the records of batches that belong to no transaction.
func Decode(batches []byte) ([]*kgo.Record, error) {
	read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: batches}, decompressor, nil)
	return read.Records, read.Err
}

// Fetch reads once at read_committed.
func (c *Client) Fetch(ctx context.Context, p checker.Partition, from int64, maxBytes int32, wait time.Duration) (read kgo.FetchPartition, next int64, err error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.IsolationLevel, req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 12, ReadCommitted, 1, maxBytes, int32(wait.Milliseconds())
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.Number, from, maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	resp, err := c.Call(ctx, LeaderOf(p), req)
	if err != nil {
		if !Retriable(err) && !Is(err, kerr.OffsetOutOfRange) { // a Trim may have deleted it
			c.Unexpected(req, err)
		}
		return read, from, err
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted(), Topic: p.Topic, Partition: p.Number}
	read, next = kgo.ProcessFetchPartition(options, &resp.(*kmsg.FetchResponse).Topics[0].Partitions[0], decompressor, nil)
	if read.Err == nil && next > max(from, read.LastStableOffset) {
		read.Err = fmt.Errorf("it reaches offset %d, above the last stable offset %d", next, read.LastStableOffset)
	}
	if read.Err != nil {
		c.Unexpected(req, fmt.Errorf("%s from offset %d: %w", p, from, read.Err))
		return read, from, read.Err
	}
	return read, next, nil
}

// LogEnd asks once for the end of a log.
func (c *Client) LogEnd(ctx context.Context, p checker.Partition, isolation int8) (int64, error) {
	return c.endInTerm(ctx, p, isolation, -1)
}

// Term asks once whether the broker that serves a partition for this client leads it in the term
// that the metadata named, and returns that. Two equal results enclose a time without another term.
func (c *Client) Term(ctx context.Context, p checker.Partition) (int32, error) {
	leader, err := c.find(ctx, LeaderOf(p))
	if err == nil {
		_, err = c.endInTerm(ctx, p, ReadUncommitted, leader.term)
	}
	return leader.term, err
}

func (c *Client) endInTerm(ctx context.Context, p checker.Partition, isolation int8, term int32) (int64, error) {
	const latest = -1
	req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, IsolationLevel: isolation, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.Number, CurrentLeaderEpoch: term, Timestamp: latest}},
	}}}
	resp, err := c.Call(ctx, LeaderOf(p), req)
	if err != nil {
		if !Retriable(err) {
			c.Unexpected(req, err)
		}
		return 0, err
	}
	return resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset, nil
}

// Trim asks once to delete the records below an offset.
func (c *Client) Trim(ctx context.Context, p checker.Partition, offset int64) {
	req := &kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: int32(c.cluster.Patience.Milliseconds()), Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: p.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.Number, Offset: offset}},
	}}}
	_, _ = c.Call(ctx, LeaderOf(p), req) // nothing depends on its effect
}
