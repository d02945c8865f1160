package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// ListOffsets (key 2). Version 1 asks for one offset, 2 brings isolation levels,
// 4 leader epochs, 6 flexible encoding, 7 the offset of the largest timestamp
// (KIP-734), 8 the local log start (KIP-405), 9 the last tiered offset, 10 a
// time-out, 11 the earliest offset that is not yet tiered.
//
// Only a ready leader knows the high watermark that answers "latest"; before
// that, OFFSET_NOT_AVAILABLE makes the client ask again, while a wrong answer
// would make a new consumer skip records, or read some again. Whatever is answered
// was confirmed by a majority, see confirm.go.

// The timestamps with a meaning of their own.
const (
	latestOffset          = -1
	earliestOffset        = -2
	maxTimestampOffset    = -3
	earliestLocalOffset   = -4
	latestTieredOffset    = -5
	earliestPendingOffset = -6
)

// searchSlots bounds the searches by time that are under way on a node. Each holds a batch and a
// decoder, megabytes for a request of some bytes, and thousands of connections may ask at once.
const searchSlots = 8

// timestampSince is the version that brought each of them.
var timestampSince = map[int64]int16{latestOffset: 0, earliestOffset: 0, maxTimestampOffset: 7, earliestLocalOffset: 8,
	latestTieredOffset: 9, earliestPendingOffset: 11}

func handleListOffsets(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.ListOffsetsRequest)
	resp := kmsg.NewPtrListOffsetsResponse()
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, len(body.Topics))
	times := map[namedPartition]int{}
	for i := range body.Topics {
		for _, p := range body.Topics[i].Partitions {
			times[namedPartition{body.Topics[i].Topic, p.Partition}]++
		}
	}
	var readings []reading
	for i := range body.Topics {
		want, t := &body.Topics[i], kmsg.NewListOffsetsResponseTopic()
		t.Topic = want.Topic
		t.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, 0, len(want.Partitions)) // readings point into it
		for j := range want.Partitions {
			key := namedPartition{t.Topic, want.Partitions[j].Partition}
			count := times[key]
			if count == 0 { // a repetition, which has its response
				continue
			}
			delete(times, key)
			t.Partitions = t.Partitions[:len(t.Partitions)+1]
			sp := &t.Partitions[len(t.Partitions)-1]
			noOffset(sp, key.number)
			if count > 1 { // as in Kafka; each may cost a search
				sp.ErrorCode = kerr.InvalidRequest.Code
				continue
			}
			c, failure := listOffset(ctx, n, body.Version, t.Topic, &want.Partitions[j], sp)
			if failure != nil {
				sp.ErrorCode = failure.code
				continue
			}
			readings = append(readings, c)
		}
		resp.Topics[i] = t
	}
	settle(ctx, readings)
	return resp, nil
}

// noOffset is an answer without an offset.
func noOffset(sp *kmsg.ListOffsetsResponseTopicPartition, number int32) {
	*sp = kmsg.NewListOffsetsResponseTopicPartition()
	sp.Partition, sp.Timestamp, sp.Offset, sp.LeaderEpoch = number, -1, -1, -1
}

// listOffset answers for one partition, if the reading it returns is confirmed.
func listOffset(ctx context.Context, n *node, version int16, topic string, want *kmsg.ListOffsetsRequestTopicPartition, sp *kmsg.ListOffsetsResponseTopicPartition) (reading, *failure) {
	if since, known := timestampSince[want.Timestamp]; want.Timestamp < 0 && (!known || version < since) {
		return reading{}, fail(kerr.UnsupportedVersion, "")
	}
	t, failure := n.topic(n.cluster.View(), topicRef{name: topic})
	if failure != nil {
		return reading{}, failure
	}
	p, l, failure := n.leading(t, want.Partition, want.CurrentLeaderEpoch)
	if failure != nil {
		return reading{}, failure
	}
	if !l.Ready && version < 5 { // its clients do not know the other code (KIP-207)
		return reading{}, fail(kerr.LeaderNotAvailable, "")
	}
	if !l.Ready {
		return reading{}, fail(kerr.OffsetNotAvailable, "")
	}
	offset, timestamp, failure := n.findOffset(ctx, p.Log(), want.Timestamp)
	if failure != nil {
		return reading{}, failure
	}
	sp.Offset, sp.Timestamp = int64(offset), timestamp
	if offset >= 0 {
		sp.LeaderEpoch = int32(l.Term)
		if written, ok := p.Log().TermAt(offset); ok {
			sp.LeaderEpoch = int32(written)
		}
	}
	withdraw := func(code int16) {
		noOffset(sp, want.Partition)
		sp.ErrorCode = code
	}
	return reading{p, l.Term, withdraw}, nil
}

// findOffset finds the offset that a timestamp asks for; -1, -1 if there is none.
func (n *node) findOffset(ctx context.Context, records partitionLog, timestamp int64) (segment.Offset, int64, *failure) {
	switch timestamp {
	case latestOffset:
		return records.HighWatermark(), -1, nil
	case earliestOffset, earliestLocalOffset:
		return records.StartOffset(), -1, nil // nothing is tiered: all is local
	case latestTieredOffset, earliestPendingOffset:
		return -1, -1, nil
	}
	select {
	case n.searches <- struct{}{}:
		defer func() { <-n.searches }()
	case <-ctx.Done():
		return -1, -1, fail(kerr.RequestTimedOut, "")
	}
	search := records.MaxTimestamp
	if timestamp != maxTimestampOffset {
		search = func(limit segment.Offset) (segment.Offset, int64, bool, error) {
			return records.OffsetForTime(timestamp, limit)
		}
	}
	offset, found, ok, err := search(records.HighWatermark())
	if err != nil {
		return -1, -1, readFailure(err)
	}
	if !ok {
		return -1, -1, nil
	}
	return offset, found, nil
}
