package server

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// hangingTransaction opens a transaction that no coordinator knows, and ends it with the requests of
// "kafka-transactions.sh abort --start-offset".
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

	c := apitest.Dial(s, b.KafkaAddr())
	defer c.Close()
	described := c.Request(s, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}})
	producer := described.(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers[0]
	aborted := c.Request(s, &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: producer.ProducerID, ProducerEpoch: int16(producer.ProducerEpoch),
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}}}}})
	if code := aborted.(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode; code != 0 || producer.CurrentTxnStartOffset != 0 {
		s.Fatalf("code %d for the abort of %+v", code, producer)
	}
	s.reach(series{open: 0, age: 0}, b)
}
