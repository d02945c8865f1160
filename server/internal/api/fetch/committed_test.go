package fetch

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// committedFetch reads the committed records of t/0 from an offset.
func committedFetch(version int16, topic segment.TopicID, offset int64) *kmsg.FetchRequest {
	req := apitest.FetchRequest(version, apitest.FetchTopic("t", topic, 0))
	req.IsolationLevel, req.Topics[0].Partitions[0].FetchOffset = 1, offset
	return req
}

// describeCommitted returns the watermarks of a response's partition, and its aborted transactions
// as producer@first.
func describeCommitted(p kmsg.FetchResponseTopicPartition) string {
	text := fmt.Sprintf("code %d, high %d, stable %d", p.ErrorCode, p.HighWatermark, p.LastStableOffset)
	for _, a := range p.AbortedTransactions {
		text += fmt.Sprintf(" %d@%d", a.ProducerID, a.FirstOffset)
	}
	return text
}

func TestReadCommittedFromAFile(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 1, nil)
	p := n.Cluster.Replica("t", 0)
	p.Records.InFile(t, n.Node)
	stable := p.Fill(
		apitest.TransactionalBatch(1, 0, 0, string(apitest.Noise(64<<10))),
		apitest.TransactionalBatch(2, 0, 0, "inner"), apitest.Marker(2, 0, false),
		apitest.TransactionalBatch(3, 0, 0, "committed"), apitest.Marker(3, 0, true))
	p.Fill(apitest.TransactionalBatch(4, 0, 0, "open"), apitest.Marker(1, 0, false), apitest.Batch(1))
	for version := int16(4); version <= newestVersion; version++ {
		got := n.Call(t, committedFetch(version, topic.ID, 0)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if text := describeCommitted(got); text != "code 0, high 8, stable 5 1@0 2@1" || !bytes.Equal(got.RecordBatches, stable) {
			t.Errorf("version %d: %s, with %d bytes of %d", version, text, len(got.RecordBatches), len(stable))
		}
	}
	// Between the last stable offset and the end of the log, an offset is not out of range.
	for offset := int64(5); offset <= 8; offset++ {
		got := n.Call(t, committedFetch(12, topic.ID, offset)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if text := describeCommitted(got); text != "code 0, high 8, stable 5" || len(got.RecordBatches) > 0 {
			t.Errorf("offset %d: %s, with %d bytes", offset, text, len(got.RecordBatches))
		}
	}
}

func TestReadCommittedInflates(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 1, nil)
	plain := apitest.TransactionalBatch(1, 0, 0, string(make([]byte, 1000)))
	compressed, _, err := segment.Compress(plain, segment.CodecZstd)
	apitest.Must(t, err)
	marker := apitest.Marker(1, 0, false)
	n.Cluster.Replica("t", 0).Fill(compressed, marker, apitest.TransactionalBatch(1, 0, 1, "open"))
	segment.Stamp(plain, 0, 5)
	got := n.Call(t, committedFetch(4, topic.ID, 0)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if text := describeCommitted(got); text != "code 0, high 3, stable 2 1@0" || !bytes.Equal(got.RecordBatches, append(plain, marker...)) {
		t.Errorf("%s, with the batches %x", text, got.RecordBatches)
	}
}

func TestLongPollEndsWithTheTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		req := committedFetch(12, n.Topic(t, "t", 1, nil).ID, 0)
		req.MaxWaitMillis = 20_000
		p, c, began := n.Cluster.Replica("t", 0), n.Dial(), time.Now()
		defer c.Close()
		c.Send(t, req)
		apitest.Elapse(time.Second)
		want := p.Fill(apitest.TransactionalBatch(1, 0, 0, "v"), apitest.Batch(1))
		apitest.Elapse(time.Second)
		want = append(want, p.Fill(apitest.Marker(1, 0, true))...)
		_, body := c.Receive(t)
		got := apitest.DecodeResponse(t, req, body).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if took := time.Since(began); took != 2*time.Second || !bytes.Equal(got.RecordBatches, want) {
			t.Errorf("after %v: %s, with %d bytes of %d", took, describeCommitted(got), len(got.RecordBatches), len(want))
		}
	})
}

func TestSessionReportsANewLastStableOffset(t *testing.T) {
	want := &fetchPartition{}
	want.sent.watermark, want.sent.stable, want.sent.known = 9, 3, true
	s := fetchSession{incremental: true}
	if !s.skips(&fetchResult{want: want, watermark: 9, stable: 3}) || s.skips(&fetchResult{want: want, watermark: 9, stable: 4}) {
		t.Error("a partition must be omitted exactly if its last stable offset is the same")
	}
}

func TestLongAbortedList(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 1, nil)
	const transactions = 1000 // more than a response holds without a reservation
	for i := range int32(transactions) {
		n.Cluster.Replica("t", 0).Fill(apitest.TransactionalBatch(1, 0, i, "v"), apitest.Marker(1, 0, false))
	}
	got := n.Call(t, committedFetch(12, topic.ID, 0)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if len(got.AbortedTransactions) != transactions {
		t.Errorf("%d aborted transactions, with %d bytes of records", len(got.AbortedTransactions), len(got.RecordBatches))
	}
}
