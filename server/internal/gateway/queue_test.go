package gateway

import (
	"context"
	"encoding/binary"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/acl"
)

// lockedZeros is a response with compressed batches, each of one record of zeros.
func lockedZeros(t *testing.T, batches, bytes int) *kmsg.ShareFetchResponse {
	body := (&kmsg.Record{Value: make([]byte, bytes)}).AppendTo(nil)[1:] // without its length
	record := append(binary.AppendVarint(nil, int64(len(body))), body...)
	batch := kmsg.RecordBatch{Length: int32(segment.HeaderSize - 12 + len(record)), Magic: 2, NumRecords: 1, Records: record}
	frame, _, err := segment.Compress(batch.AppendTo(nil), segment.CodecGzip)
	if err != nil {
		t.Fatal(err)
	}
	p := kmsg.ShareFetchResponseTopicPartition{AcquiredRecords: []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{{LastOffset: int64(batches - 1)}}}
	for offset := range segment.Offset(batches) {
		segment.Stamp(frame, offset, 1)
		p.Records = append(p.Records, frame...)
	}
	return &kmsg.ShareFetchResponse{Topics: []kmsg.ShareFetchResponseTopic{{Partitions: []kmsg.ShareFetchResponseTopicPartition{p}}}}
}

func TestReceiveDecodesOnlyWhatItHasMemoryFor(t *testing.T) {
	for _, c := range []struct {
		batches, bytes int
		free           int64
		want           string
	}{
		{200, 11_000, 4 << 20, "200 decoded in 2 MiB, 0 released"},
		{200, 1 << 20, 1 << 30, "32 decoded in 32 MiB, 168 released"},
		{5, 1 << 20, 4 << 20, "0 decoded in 0 MiB, 5 released, BROKER_NOT_AVAILABLE"},
		{2, maxResponse, 1 << 30, "0 decoded in 0 MiB, 2 released, RECORD_LIST_TOO_LARGE"},
	} {
		synctest.Test(t, func(t *testing.T) {
			released := 0
			g := New(Config{Cluster: ledCluster{}, ReadMemory: 1 << 30,
				Request: func(_ context.Context, _ metadata.NodeID, _ acl.Subject, request kmsg.Request, _ int64) (kmsg.Response, error) {
					released += len(request.(*kmsg.ShareAcknowledgeRequest).Topics[0].Partitions[0].AcknowledgementBatches)
					return &kmsg.ShareAcknowledgeResponse{Topics: []kmsg.ShareAcknowledgeResponseTopic{{Partitions: make([]kmsg.ShareAcknowledgeResponseTopicPartition, 1)}}}, nil
				}})
			g.memory.TryAcquire(g.config.ReadMemory - c.free)
			r := &receive{Queue: &Queue{topic: &Topic{caller: caller{gateway: g}, meta: &metadata.Topic{}}}}
			if failure := r.take(t.Context(), lockedZeros(t, c.batches, c.bytes), time.Now().Add(time.Minute)); failure != nil {
				t.Fatal(failure)
			}
			got := fmt.Sprintf("%d decoded in %d MiB", len(r.locked), r.memory>>20)
			err := r.finish(t.Context(), func([]Delivery) error { return nil })
			if got += fmt.Sprintf(", %d released", released); err != nil {
				got += ", " + err.(*Error).Code.Message
			}
			if got != c.want {
				t.Errorf("%d batches of %d bytes: %s, want %s", c.batches, c.bytes, got, c.want)
			}
		})
	}
}
