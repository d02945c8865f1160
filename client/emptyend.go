package client

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A log may end with batches that have offsets and no records: a repair has given those up.
// franz-go passes them without saying how far it has come, so a loop with Until would wait for
// ever. Where it has met such a batch and the loop stands still, the leader is asked once more.

// emptyEndInterval is the pause between two looks at whether the loop stands still.
const emptyEndInterval = 250 * time.Millisecond

// emptyBatches has the partitions whose last fetched batch had no records.
type emptyBatches struct{ partitions sync.Map }

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (e *emptyBatches) OnFetchBatchRead(_ kgo.BrokerMetadata, topic string, partition int32, m kgo.FetchBatchMetrics) {
	if m.NumRecords == 0 {
		e.partitions.Store(topicPartition{topic, partition}, nil)
	} else {
		e.partitions.Delete(topicPartition{topic, partition})
	}
}

// finishEmptyEnds finishes the partitions that have no record left before the horizon.
func (s *Subscription) finishEmptyEnds(ctx context.Context) {
	for key := range s.emptied.partitions.Range {
		tp := key.(topicPartition)
		at, reading := s.horizon.position(tp)
		if !reading || s.Buffered() > 0 {
			continue
		}
		if last := s.emptyEnd(ctx, tp, at); last != nil {
			s.mark(last)
			s.horizon.advance(last)
		}
	}
}

// emptyEnd stands for the last record before the horizon, if the leader has none from an offset
// on. It is nil otherwise, and if the leader cannot be asked now.
func (s *Subscription) emptyEnd(ctx context.Context, tp topicPartition, from int64) *Record {
	topics, err := kadm.NewClient(s.client.kgo).ListTopics(ctx, tp.topic)
	detail, known := topics[tp.topic].Partitions[tp.partition]
	if err != nil || !known {
		return nil
	}
	var batch kmsg.RecordBatch
	end := s.horizon.ends[tp]
	for from < end {
		request, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = tp.partition, from, 1 // one batch
		request.Topics = []kmsg.FetchRequestTopic{{Topic: tp.topic, TopicID: topics[tp.topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		answer, err := request.RequestWith(ctx, s.client.kgo.Broker(int(detail.Leader)))
		if err != nil || len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1 {
			return nil
		}
		err = batch.ReadFrom(answer.Topics[0].Partitions[0].RecordBatches)
		next := batch.FirstOffset + int64(batch.LastOffsetDelta) + 1
		if err != nil || batch.Magic != 2 || batch.NumRecords != 0 || len(batch.Records) > 0 || next <= from {
			return nil
		}
		from = next
	}
	return &Record{Topic: tp.topic, Partition: tp.partition, LeaderEpoch: batch.PartitionLeaderEpoch, Offset: end - 1}
}

// finishDeletedEnds finishes the partitions in which retention has deleted everything before the
// horizon. No record would come to tell the loop that it has passed the end.
func (s *Subscription) finishDeletedEnds(ctx context.Context) {
	if s.Buffered() > 0 || s.kgo.BufferedFetchRecords() > 0 {
		return
	}
	// What cannot be asked now is asked the next time.
	starts, _ := kadm.NewClient(s.kgo).ListStartOffsets(ctx, s.config.topics...)
	starts.Each(func(start kadm.ListedOffset) {
		tp := topicPartition{start.Topic, start.Partition}
		if _, reading := s.horizon.position(tp); reading && start.Err == nil && start.Offset >= s.horizon.ends[tp] {
			s.horizon.advance(&Record{Topic: tp.topic, Partition: tp.partition, Offset: s.horizon.ends[tp] - 1})
		}
	})
}
