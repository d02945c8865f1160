package mirror

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// reader returns a partition's committed records as franz-go's consumer decodes them, and holds one
// response at a time. It sends the fetches itself, since a consumer does not tell when it has passed
// the end of a span whose last offsets have no record.
type reader struct {
	cluster       *transfer.Cluster
	partition     partition
	transfer.Span       // Start rises when retention overtakes the reader
	next          int64 // the offset to fetch
	records       []*kgo.Record
}

var decompressor = kgo.DefaultDecompressor()

// emptyFetches is how many responses without a batch show that compaction has left none.
const emptyFetches = 3

// peek returns the next record, or nil at the end.
func (r *reader) peek(ctx context.Context) (*kgo.Record, error) {
	for empty := 0; len(r.records) == 0 && max(r.next, r.Start) < r.End; {
		r.next = max(r.next, r.Start)
		before, age := r.next, time.Minute
		err := r.cluster.Do(ctx, "read "+r.partition.String(), func(ctx context.Context) error {
			defer func() { age = time.Nanosecond }() // the leader may have changed
			return r.fetch(ctx, age)
		})
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if starts, _ := r.cluster.Offsets(ctx, transfer.LogStart, r.partition); starts[r.partition] > r.next {
				r.Start = starts[r.partition]
				continue
			}
		}
		if err != nil {
			return nil, err
		}
		if r.next > before {
			empty = 0
		} else if empty++; empty == emptyFetches {
			r.next = r.End
		}
	}
	if len(r.records) == 0 || r.records[0].Offset >= r.End {
		return nil, nil
	}
	return r.records[0], nil
}

func (r *reader) pop() { r.records = r.records[1:] }

// fetchByName is the last version of Fetch that needs no topic ID.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return 12 }

func (r *reader) fetch(ctx context.Context, metadataAge time.Duration) error {
	leader, err := r.leader(ctx, metadataAge)
	if err != nil {
		return err
	}
	request, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.partition.Index, r.next, 512<<10
	request.IsolationLevel, request.MinBytes, request.MaxWaitMillis = transfer.ReadCommitted, 1, 500
	request.Topics = []kmsg.FetchRequestTopic{{Topic: r.partition.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	response, err := ops.KgoTransport(r.cluster.Kgo()).RequestBroker(ctx, leader, fetchByName{request})
	if err != nil {
		return err
	}
	topics := response.(*kmsg.FetchResponse).Topics
	if len(topics) == 0 || len(topics[0].Partitions) == 0 {
		return kerr.ThrottlingQuotaExceeded
	}
	raw := &topics[0].Partitions[0]
	if raw.ErrorCode == 0 && raw.LastStableOffset <= r.next { // a new leader does not know the end yet
		return kerr.OffsetNotAvailable
	}
	decoded, next := ops.DecodeRecords(kgo.ProcessFetchPartitionOpts{Offset: r.next, IsolationLevel: kgo.ReadCommitted()}, raw, decompressor)
	if decoded.Err == nil {
		r.records, r.next = decoded.Records, next
	}
	return decoded.Err
}

func (r *reader) leader(ctx context.Context, age time.Duration) (int32, error) {
	request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &r.partition.Topic}}}
	response, err := r.cluster.Kgo().RequestCachedMetadata(ctx, request, age)
	if err != nil {
		return 0, err
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if p.Partition == r.partition.Index && p.Leader >= 0 {
				return p.Leader, nil
			}
		}
	}
	return 0, kerr.LeaderNotAvailable
}
