package api

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

// DeleteRecords (key 21, KIP-107). Version 2 adds flexible encoding.
//
// By the time of the response, consumers can no longer read the records below the offset: the new
// log start is an entry in the partition's log, committed like a record. The response's low
// watermark is that start. The in-sync replicas have removed the segments below it by then, except
// those that an offline replica still needs. A follower whose disk is full is not waited for.

// highWatermarkOffset as the offset stands for the high watermark.
const highWatermarkOffset = -1

// trimsAtOnce bounds how many partitions one request trims concurrently.
const trimsAtOnce = 128

func (h *logHandlers) deleteRecords(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.DeleteRecordsRequest)
	ctx, cancel := bounded(ctx, body.TimeoutMillis, maxChangeWait)
	defer cancel()
	resp := kmsg.NewPtrDeleteRecordsResponse()
	resp.Topics = make([]kmsg.DeleteRecordsResponseTopic, len(body.Topics))
	offsets := map[namedPartition]int64{} // of two for one partition the last counts, as in Kafka
	for i := range body.Topics {
		for _, p := range body.Topics[i].Partitions {
			offsets[namedPartition{body.Topics[i].Topic, p.Partition}] = p.Offset
		}
	}
	slots := make(chan struct{}, trimsAtOnce)
	var waits sync.WaitGroup // each partition needs a round of its own Raft group
	for i := range body.Topics {
		want, entry := &body.Topics[i], kmsg.NewDeleteRecordsResponseTopic()
		entry.Topic = want.Topic
		entry.Partitions = make([]kmsg.DeleteRecordsResponseTopicPartition, 0, len(want.Partitions)) // goroutines point into it
		topic, failure := h.deletable(want.Topic)
		for j := range want.Partitions {
			key := namedPartition{want.Topic, want.Partitions[j].Partition}
			offset, pending := offsets[key]
			if !pending {
				continue
			}
			delete(offsets, key)
			entry.Partitions = append(entry.Partitions, kmsg.NewDeleteRecordsResponseTopicPartition())
			sp := &entry.Partitions[len(entry.Partitions)-1]
			sp.Partition, sp.LowWatermark = want.Partitions[j].Partition, -1
			if failure != nil {
				sp.ErrorCode = failure.Code
				continue
			}
			slots <- struct{}{}
			waits.Go(func() {
				defer func() { <-slots }()
				h.deleteFrom(ctx, topic, offset, sp)
			})
		}
		resp.Topics[i] = entry
	}
	waits.Wait()
	return resp, nil
}

// deletable returns the named topic if clients may delete its records.
func (h *logHandlers) deletable(name string) (*metadata.Topic, *apierror.Error) {
	view := h.router.View()
	t, failure := routing.FindTopic(view, routing.TopicRef{Name: name})
	if failure != nil {
		return nil, failure
	}
	if t.Internal {
		return nil, apierror.New(kerr.InvalidTopicException, fmt.Sprintf("%s is the system's own", t.Name))
	}
	if policy := h.configs.At(view).Policy(t); !policy.Delete && policy.Compaction != nil { // as in Kafka, an empty one allows it
		return nil, apierror.New(kerr.PolicyViolation, fmt.Sprintf("the cleanup.policy of %s does not delete", t.Name))
	}
	return t, nil
}

// deleteFrom moves the log start of one partition and fills in its response.
func (h *logHandlers) deleteFrom(ctx context.Context, t *metadata.Topic, offset int64, sp *kmsg.DeleteRecordsResponseTopicPartition) {
	low, failure := h.trimPartition(ctx, t, sp.Partition, offset)
	if failure != nil {
		sp.ErrorCode = failure.Code
		return
	}
	sp.LowWatermark = int64(low)
}

func (h *logHandlers) trimPartition(ctx context.Context, t *metadata.Topic, number int32, offset int64) (segment.Offset, *apierror.Error) {
	p, l, failure := h.router.Leading(t, number, -1)
	if failure != nil {
		return 0, failure
	}
	if !l.Ready { // its high watermark may be stale
		return 0, apierror.New(kerr.NotLeaderForPartition, "")
	}
	watermark := p.Log().HighWatermark()
	start := segment.Offset(offset)
	if offset == highWatermarkOffset {
		start = watermark
	}
	if start > watermark { // out of range, unless a newer leader has a longer log
		if failure := routing.Confirm(ctx, p, l.Term); failure != nil {
			return 0, failure
		}
	}
	if start < 0 || start > watermark {
		return 0, apierror.New(kerr.OffsetOutOfRange, "")
	}
	low, err := p.Trim(ctx, start)
	if err != nil {
		return 0, apierror.FromProposal(err)
	}
	return low, nil
}
