package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	// AnyPartition in a record leaves the choice to its key.
	AnyPartition = -1
	// batchBytes is where a batch ends, unless the topic's limit is lower.
	batchBytes = 1 << 20
)

// byKey places keys as Java's client does. It has no state for records that have one.
var byKey = kgo.StickyKeyPartitioner(nil).ForTopic("")

// Checker returns a function that rejects a record which the topic cannot take. The caller checks all
// records before Produce, so that a mistake in one writes none.
func (t *Topic) Checker() func(*kgo.Record) error {
	limits := t.gateway.config.Limits(t.meta)
	limit := cmp.Or(limits.MaxBatchBytes, segment.MaxFrameSize)
	isKeyed := t.meta.Keyed()
	return func(r *kgo.Record) error {
		if err := checkHeaders(r, limits.HeaderRules); err != nil {
			return err
		}

		if segment.HeaderSize+encodedSize(r) > limit {
			if size := len(t.encode([]*kgo.Record{r}, t.gateway.Now())); size > limit {
				return errorf(kerr.MessageTooLarge, "the record takes %d bytes, and max.message.bytes of topic %q is %d", size, t.Name(), limit)
			}
		}

		if err := t.checkTimestamp(r.Timestamp, &limits); err != nil {
			return err
		}

		switch {
		case isKeyed:
			return t.checkKeyed(r)
		case limits.RequireKeys && r.Key == nil:
			return errorf(kerr.InvalidRecord, "the record has no key, and topic %q is compacted", t.Name())
		case r.Partition != AnyPartition:
			return t.checkPartition(r.Partition)
		}
		return nil
	}
}

// checkTimestamp rejects a time that a record states, if it is too far from the cluster's.
func (t *Topic) checkTimestamp(timestamp time.Time, limits *segment.Limits) error {
	if timestamp.IsZero() || timestamp.UnixMilli() == -1 {
		return nil
	}

	// While the time is in doubt, a timestamp is valid if it is so by either clock.
	now := t.gateway.Now()
	_, doubt := t.gateway.config.Clock.Estimate()
	earliest := now.Add(min(doubt, 0))
	latest := now.Add(max(doubt, 0))

	switch {
	case limits.After > 0 && timestamp.Sub(latest) > limits.After:
		return errorf(kerr.InvalidTimestamp, "the timestamp is more than %v ahead, which is message.timestamp.after.max.ms of topic %q", limits.After, t.Name())
	case limits.Before > 0 && earliest.Sub(timestamp) > limits.Before:
		return errorf(kerr.InvalidTimestamp, "the timestamp is more than %v ago, which is message.timestamp.before.max.ms of topic %q", limits.Before, t.Name())
	}
	return nil
}

// Produce writes records, sets their partitions and offsets, and returns the failure of each that
// has one. A partition's records keep their order, and none is sent after one has failed. Records
// without key and partition all go to the same partition.
//
// It sends a batch again only after a definite rejection, so it never writes a record twice.
func (t *Topic) Produce(ctx context.Context, records []*kgo.Record) map[*kgo.Record]*Error {
	byPartition, keyless := map[int32][]*kgo.Record{}, t.anyLed()
	for _, r := range records {
		switch {
		case r.Partition != AnyPartition:
		case r.Key != nil:
			r.Partition = int32(byKey.Partition(r, int(t.Partitions())))
		default:
			r.Partition = keyless
		}
		byPartition[r.Partition] = append(byPartition[r.Partition], r)
	}
	limit := min(cmp.Or(t.gateway.config.Limits(t.meta).MaxBatchBytes, batchBytes), batchBytes)
	failures, deadline := map[*kgo.Record]*Error{}, time.Now().Add(leaderTimeout)
	var mu sync.Mutex
	fail := func(records []*kgo.Record, failure *Error) {
		mu.Lock()
		defer mu.Unlock()
		for _, r := range records {
			failures[r] = failure
		}
	}
	var writers errgroup.Group
	writers.SetLimit(concurrency)
	for partition, left := range byPartition {
		writers.Go(func() error {
			for len(left) > 0 {
				batch := firstBatch(left, limit)
				left = left[len(batch):]
				frame := t.encode(batch, t.gateway.Now())
				if failure := t.atLeader(ctx, partition, deadline, func(node metadata.NodeID) *Error { return t.send(ctx, node, batch, frame) }); failure != nil {
					fail(batch, failure)
					fail(left, errorf(kerr.OperationNotAttempted, "an earlier record for partition %d has failed", partition))
					break
				}
			}
			return nil
		})
	}
	_ = writers.Wait() // the failures are in the map
	return failures
}

// anyLed returns a random partition that has a leader, if any has.
func (t *Topic) anyLed() (partition int32) {
	first := rand.Int32N(t.Partitions())
	for i := range t.Partitions() {
		partition = (first + i) % t.Partitions()
		if _, led := t.leader(partition); led {
			break
		}
	}
	return partition
}

func firstBatch(records []*kgo.Record, limit int) []*kgo.Record {
	size := segment.HeaderSize
	for i, r := range records {
		if size += encodedSize(r); size > limit && i > 0 {
			return records[:i]
		}
	}
	return records
}

// Now returns the cluster's time. It dates the records that come without a timestamp, and is the
// base of a request's relative times. After a step of the wall clock it waits for the next comparison.
func (g *Gateway) Now() time.Time {
	g.config.Clock.AwaitComparison(context.Background())
	return g.config.Clock.Now()
}

// CompressLargeRecords has Checker and Produce compress a record that would not fit the topic otherwise.
// A redrive needs that, since the record's producer may have compressed it.
func (t *Topic) CompressLargeRecords() { t.compresses = true }

// encode returns the batch to send for some records.
func (t *Topic) encode(records []*kgo.Record, now time.Time) []byte {
	frame := buildBatch(records, now, segment.CodecNone)
	if !t.compresses {
		return frame
	}

	limit := cmp.Or(t.gateway.config.Limits(t.meta).MaxBatchBytes, segment.MaxFrameSize)
	for _, codec := range []segment.Codec{segment.CodecZstd, segment.CodecGzip} {
		if len(frame) > limit {
			frame = buildBatch(records, now, codec)
		}
	}
	return frame
}

func buildBatch(records []*kgo.Record, now time.Time, codec segment.Codec) []byte {
	all := make([]segment.Record, len(records))
	for i, r := range records {
		all[i] = segment.Record{Timestamp: now.UnixMilli(), Key: r.Key, Value: r.Value}
		if !r.Timestamp.IsZero() {
			all[i].Timestamp = r.Timestamp.UnixMilli()
		}
		all[i].Headers = make([]segment.RecordHeader, 0, len(r.Headers))
		for _, h := range r.Headers {
			all[i].Headers = append(all[i].Headers, segment.RecordHeader(h))
		}
	}
	return segment.Build(all, segment.BuildOptions{Codec: codec})
}

// send writes one batch, and sets the offsets of its records.
func (t *Topic) send(ctx context.Context, node metadata.NodeID, batch []*kgo.Record, frame []byte) *Error {
	partition := batch[0].Partition
	response, err := t.request(ctx, node, &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: int32(leaderTimeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: t.Name(), Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: frame}}}}}, maxResponse)
	if err != nil {
		return unanswered(partition, err)
	}
	for _, topic := range response.(*kmsg.ProduceResponse).Topics {
		for _, p := range topic.Partitions {
			if failure := partitionError(partition, p.ErrorCode, p.ErrorMessage); failure != nil {
				failure.Unknown = slices.Contains([]*kerr.Error{kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend, kerr.UnknownServerError}, failure.Code)
				var expected, found int64
				if _, other := fmt.Sscanf(*cmp.Or(p.ErrorMessage, new("")), protocol.ConflictFormat, &expected, &found); other == nil {
					failure.Found = &found
				}
				return failure
			}
			if p.Partition == partition {
				for i, r := range batch {
					if r.Offset = p.BaseOffset + int64(i); p.LogAppendTime >= 0 {
						r.Timestamp = time.UnixMilli(p.LogAppendTime)
					}
				}
				return nil
			}
		}
	}
	return &Error{Code: kerr.UnknownServerError, Message: fmt.Sprintf("the response lacks partition %d", partition), Unknown: true}
}

// unanswered is the failure of a write that has no response.
func unanswered(partition int32, err error) *Error {
	if errors.Is(err, relay.ErrNotSent) {
		return unreachable(partition, err)
	}
	return &Error{Code: kerr.RequestTimedOut, Message: fmt.Sprintf("partition %d: no response from %v", partition, err), Unknown: true}
}
