package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// hangingTransaction opens a transaction that no coordinator knows, and aborts it.
func (s scraper) hangingTransaction() {
	const open, age = "partition_open_transactions", "partition_oldest_transaction_age_seconds"
	b := openBroker(s, testConfig(s))
	s.create(b, "t", []int32{1})
	was, began := s.reach(series{open: 0, age: 0, "partition_leaders": 1}, b), time.Now()
	topic, _ := b.host.Meta().View().TopicNamed("t")
	p, _ := b.host.Partition(topic.ID, 0)
	proposal := p.Propose(s.Context(), apitest.TransactionalBatch(8, 3, 0, "v"), replication.Guard{Transaction: log.TxnGuard{Verified: true}})
	<-proposal.Done()
	s.rose(was, series{open: 1}, b)
	s.moved.Store(age, true)
	s.until(func(got series) string {
		if limit := time.Since(began).Seconds() + 0.002; got[age] <= 0 || got[age] > limit {
			return fmt.Sprintf("%s is %v, want up to %v", age, got[age], limit)
		}
		return ""
	}, b)

	abortAt(s.T, b, "t", 0)
	s.reach(series{open: 0, age: 0}, b)
}

// abortAt sends the requests of "kafka-transactions.sh abort --start-offset" for partition 0.
func abortAt(t *testing.T, b *Broker, topic string, start int64) {
	t.Helper()
	c := apitest.Dial(t, b.KafkaAddr())
	defer c.Close()
	described := c.Request(t, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{0}}}})
	producer := described.(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers[0]
	aborted := c.Request(t, &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: producer.ProducerID, ProducerEpoch: int16(producer.ProducerEpoch),
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{0}}}}}})
	if code := aborted.(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode; code != 0 || producer.CurrentTxnStartOffset != start {
		t.Fatalf("code %d for the abort of %+v", code, producer)
	}
}

// A transaction that hangs in __consumer_offsets keeps a group from reading its committed offsets.
func TestAbortOfHangingOffsets(t *testing.T) {
	config := testConfig(t)
	config.Settings = map[string]string{"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
	b := openBroker(t, config)
	c := apitest.NewClient(t, []string{b.KafkaAddr()}, kgo.TransactionalID("id"), kgo.TransactionTimeout(10*time.Minute))
	createTopic1(t, c, "t", 1, 1)
	apitest.Must(t, kadm.NewClient(c).CommitAllOffsets(t.Context(), "g", kadm.OffsetsList{{Topic: "t", At: 1}}.Offsets()))
	id, epoch, err := c.ProducerID(t.Context())
	apitest.Must(t, err)
	raw := apitest.Dial(t, b.KafkaAddr())
	defer raw.Close()
	committed := raw.Request(t, &kmsg.TxnOffsetCommitRequest{Version: 5, TransactionalID: "id", Group: "g", Generation: -1, ProducerID: id, ProducerEpoch: epoch,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 2}}}}})
	apitest.Must(t, kerr.ErrorForCode(committed.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
	fetch := func() kmsg.OffsetFetchResponseTopicPartition {
		req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
		return raw.Request(t, req).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
	}
	if got := fetch(); got.ErrorCode != kerr.UnstableOffsetCommit.Code {
		t.Fatalf("before the abort: %+v", got)
	}
	abortAt(t, b, apitest.OffsetsTopic, 1)
	if got := fetch(); got.ErrorCode != 0 || got.Offset != 1 {
		t.Errorf("after the abort: %+v", got)
	}
}
