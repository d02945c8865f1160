package client

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// askRecordTimes ends the probes that their leader dates by tags.RecordTimes, which takes 16 bytes
// for each. The probes are sorted by topic, partition and offset. It reports no error, because the
// probes that are left are fetched.
func (a *Admin) askRecordTimes(ctx context.Context, probes []*probe) {
	for some := range slices.Chunk(probes, tags.MaxRecordTimes) {
		request, byPartition := recordTimesRequest(some)
		response, err := askBroker[*kmsg.ListOffsetsResponse](ctx, a, some[0].log.leader, request)
		if err != nil {
			return
		}

		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 && !tags.Has(&p.UnknownTags, tags.RecordTimes) {
					return // it is Kafka, or a release without the field
				}
				noteRecordTimes(byPartition[topicPartition{t.Topic, p.Partition}], tags.Get(&p.UnknownTags, tags.RecordTimes))
			}
		}
	}
}

// recordTimesRequest returns the request for sorted probes, and the probes of each partition.
func recordTimesRequest(probes []*probe) (*kmsg.ListOffsetsRequest, map[topicPartition][]*probe) {
	query := ops.OffsetsQuery{Lookup: ops.HighWatermark}
	byPartition := map[topicPartition][]*probe{}
	for _, p := range probes {
		tp := p.at.topicPartition
		if byPartition[tp] == nil {
			query.Partitions = append(query.Partitions, ops.Partition{Topic: tp.topic, Index: tp.partition})
		}
		byPartition[tp] = append(byPartition[tp], p)
	}

	query.Adjust = func(partition ops.Partition, entry *kmsg.ListOffsetsRequestTopicPartition) {
		var offsets []int64
		for _, p := range byPartition[topicPartition{partition.Topic, partition.Index}] {
			offsets = append(offsets, p.next)
		}
		entry.UnknownTags.Set(tags.RecordTimes, tags.EncodeNumbers(offsets))
	}
	return query.Request(), byPartition
}

// noteRecordTimes ends those probes of a partition for which its field has a timestamp.
func noteRecordTimes(probes []*probe, field []byte) {
	times, err := tags.DecodeNumbers(field)
	if err != nil || len(times) != len(probes) {
		return
	}

	for i, p := range probes {
		if times[i] >= 0 {
			p.timestamp = time.UnixMilli(times[i])
			p.done = true
		}
	}
}
