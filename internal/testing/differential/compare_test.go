package differential

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	metadataTopic     = kmsg.MetadataResponseTopic
	metadataPartition = kmsg.MetadataResponseTopicPartition
)

func metadataOf(topics ...metadataTopic) kmsg.Response { return &kmsg.MetadataResponse{Topics: topics} }

func topicNamed(name string, id byte, partitions ...metadataPartition) metadataTopic {
	return metadataTopic{Topic: &name, TopicID: [16]byte{id}, Partitions: partitions}
}

func expect(t *testing.T, got []Difference, want ...string) {
	t.Helper()
	var texts []string
	for _, d := range got {
		texts = append(texts, d.String())
	}
	if !slices.Equal(texts, want) {
		t.Errorf("differences\n got %q\nwant %q", texts, want)
	}
}

func TestCompareFields(t *testing.T) {
	c := Comparer{Foreign: func(key string) bool { return key == "foreign" }}
	compare := func(kafka, millrace kmsg.Response) []Difference { return c.Compare(kmsg.Metadata, kafka, millrace) }
	a, b := topicNamed("a", 0), topicNamed("b", 0)
	expect(t, compare(metadataOf(a, b, topicNamed("foreign", 0)), metadataOf(b, a)))
	expect(t, compare(metadataOf(a, a), metadataOf(b, a)),
		"Topics[a]: Kafka present, Millrace absent", "Topics[b]: Kafka absent, Millrace present")
	expect(t, compare(metadataOf(topicNamed("a", 0, metadataPartition{Partition: 3, ISR: []int32{}})),
		metadataOf(topicNamed("a", 0, metadataPartition{Partition: 3, Leader: 2}))),
		"Topics[a].Partitions[3].Leader: Kafka 0, Millrace 2", "Topics[a].Partitions[3].ISR: Kafka [], Millrace null")
	expect(t, compare(metadataOf(metadataTopic{Topic: a.Topic, ErrorCode: 3, IsInternal: true}), metadataOf(a)),
		"Topics[a].ErrorCode: Kafka UNKNOWN_TOPIC_OR_PARTITION, Millrace NONE")
	expect(t, compare(nil, metadataOf()), "connection: Kafka closed, Millrace open")
	expect(t, compare(nil, nil))
}

func TestCompareMessagesByKeyPhrase(t *testing.T) {
	var c Comparer
	saying := func(message string) kmsg.Response { return &kmsg.UnregisterBrokerResponse{ErrorMessage: &message} }
	expect(t, c.Compare(kmsg.UnregisterBroker, saying("It already exists."), saying("x already exists")))
	expect(t, c.Compare(kmsg.UnregisterBroker, saying("It already exists."), saying("x exists")),
		"ErrorMessage: Kafka already exists, Millrace x exists")
}

func TestIDsAreMappedOneToOne(t *testing.T) {
	var c Comparer
	compare := func(kafka, millrace int64) []Difference {
		return c.Compare(kmsg.InitProducerID, &kmsg.InitProducerIDResponse{ProducerID: kafka}, &kmsg.InitProducerIDResponse{ProducerID: millrace})
	}
	expect(t, compare(0, 1000))
	expect(t, compare(0, 1000))
	expect(t, compare(0, 1001), "ProducerID: Kafka 0, Millrace 1001")
	expect(t, compare(1, 1000), "ProducerID: Kafka 1, Millrace 1000")
	expect(t, compare(2, -1), "ProducerID: Kafka 2, Millrace -1")
}

// testBatch is a batch of one record with a value of one byte.
func testBatch(producer int64, value byte) []byte {
	batch := (&kmsg.RecordBatch{Magic: 2, ProducerID: producer, NumRecords: 1, Records: []byte{14, 0, 0, 0, 1, 2, value, 0}}).AppendTo(nil)
	binary.BigEndian.PutUint32(batch[lengthAt:], uint32(len(batch)-lengthEnd))
	binary.BigEndian.PutUint32(batch[crcAt:], checksum(batch))
	return batch
}

func TestTranslate(t *testing.T) {
	var ids IDs
	ids.Pair("TopicID", [16]byte{1}, [16]byte{2})
	ids.Pair("ProducerID", int64(7), int64(8))
	ids.PairEpochs("a", [16]byte{1}, 1, 0, 5)
	fetch := &kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{TopicID: [16]byte{1},
		Partitions: []kmsg.FetchRequestTopicPartition{{Partition: 1, CurrentLeaderEpoch: 1, LastFetchedEpoch: -1}}}}}
	got := ids.Translate(fetch).(*kmsg.FetchRequest).Topics[0]
	if p := got.Partitions[0]; got.TopicID != [16]byte{2} || p.CurrentLeaderEpoch != 6 || p.LastFetchedEpoch != -1 {
		t.Errorf("translated to %s", Format(got))
	}
	if fetch.Topics[0].Partitions[0].CurrentLeaderEpoch != 1 {
		t.Error("Kafka's request was changed")
	}
	produce := &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Partitions: []kmsg.ProduceRequestTopicPartition{{Records: testBatch(7, 'x')}}}}}
	if got := ids.Translate(produce).(*kmsg.ProduceRequest); !slices.Equal(got.Topics[0].Partitions[0].Records, testBatch(8, 'x')) {
		t.Errorf("translated to %s", Format(got))
	}
}

func TestCompareDecodesBatches(t *testing.T) {
	var c Comparer
	fetched := func(batches ...[]byte) kmsg.Response {
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "a",
			Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: slices.Concat(batches...)}}}}}
	}
	expect(t, c.Compare(kmsg.Fetch, fetched(testBatch(7, 'x'), testBatch(7, 'y')[:65]), fetched(testBatch(8, 'x'))))
	expect(t, c.Compare(kmsg.Fetch, fetched(testBatch(7, 'x')), fetched(testBatch(8, 'y'))),
		`Topics[a].Partitions[0].RecordBatches[0].Records[0].Value: Kafka "x", Millrace "y"`)
}

func TestCompareTransactions(t *testing.T) {
	var c Comparer
	described := func(id string, start int64, partitions ...int32) kmsg.Response {
		return &kmsg.DescribeTransactionsResponse{TransactionStates: []kmsg.DescribeTransactionsResponseTransactionState{{
			TransactionalID: id, StartTimestamp: start,
			Topics: []kmsg.DescribeTransactionsResponseTransactionStateTopic{{Topic: "t", Partitions: partitions}},
		}}}
	}
	now := time.Now().UnixMilli()
	expect(t, c.Compare(kmsg.DescribeTransactions, described("a", now, 2, 1), described("a", now+9, 1, 2)))
	expect(t, c.Compare(kmsg.DescribeTransactions, described("a", 5, 2, 1), described("a", -1, 1, 3)),
		"TransactionStates[a].StartTimestamp: Kafka 5, Millrace -1", "TransactionStates[a].Topics[t].Partitions: Kafka [1 2], Millrace [1 3]")
	expect(t, c.Compare(kmsg.DescribeTransactions, described("a", now), described("b", now)),
		"TransactionStates[a]: Kafka present, Millrace absent", "TransactionStates[b]: Kafka absent, Millrace present")
}

func TestCompareAbortsUpToTheLastRecord(t *testing.T) {
	var c Comparer
	fetched := func(firstOffsets ...int64) kmsg.Response {
		p := kmsg.FetchResponseTopicPartition{RecordBatches: testBatch(7, 'x'), AbortedTransactions: []kmsg.FetchResponseTopicPartitionAbortedTransaction{}}
		for _, first := range firstOffsets {
			p.AbortedTransactions = append(p.AbortedTransactions, kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: 7, FirstOffset: first})
		}
		return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Topic: "a", Partitions: []kmsg.FetchResponseTopicPartition{p}}}}
	}
	expect(t, c.Compare(kmsg.Fetch, fetched(0, 1), fetched(0)))
	expect(t, c.Compare(kmsg.Fetch, fetched(0, 1), fetched()), "Topics[a].Partitions[0].AbortedTransactions[7]: Kafka present, Millrace absent")
}

const tableHead = "| Request | When | Field | Kafka | Millrace | Why |\n|---|---|---|---|---|---|\n"

func TestAcceptedRowsAreNarrow(t *testing.T) {
	rows, err := ParseAccepted("page.md", "| other | table |\n|---|---|\n| a | b |\n\n"+tableHead+
		"| Fetch, DescribeConfigs | with `x` | `Configs[a.b, local.*].Value`, `Configs` | `1` or `2` | its own | A reason. |\n")
	if err != nil || len(rows) != 1 || rows[0].When != "with x" || rows[0].Source != "page.md:7" {
		t.Fatalf("rows %+v, error %v", rows, err)
	}
	value := func(key string) []Step { return []Step{{"Resources", "t"}, {"Configs", key}, {"Value", ""}} }
	for _, c := range []struct {
		Difference
		covered bool
	}{
		{Difference{kmsg.DescribeConfigs, value("a.b"), "1", "9"}, true},
		{Difference{kmsg.Fetch, value("local.x"), "2", "9"}, true},
		{Difference{kmsg.Produce, value("a.b"), "1", "9"}, false},
		{Difference{kmsg.Fetch, value("a.bc"), "1", "9"}, false},
		{Difference{kmsg.Fetch, value("a.b"), "3", "9"}, false},
		{Difference{kmsg.Fetch, value("a.b")[:2], "1", "absent"}, false},
	} {
		if rows[0].Covers(c.Difference) != c.covered {
			t.Errorf("%v in %s: covered is not %v", c.Difference, APIName(c.API), c.covered)
		}
	}
}

func TestBadRowsAreRejected(t *testing.T) {
	for row, want := range map[string]string{
		"| Fetch | always | `ErrorCode` | `NONE` | `X` | Why. |": "needs a condition and both values",
		"| Fetch | when | `ErrorCode` | `NONE` | any | Why. |":   "needs a condition and both values",
		"| Fetch | always | all | any | any | Why. |":            "names no field",
		"| Fetch | always | `Configs[*]` | any | any | Why. |":   "no path",
		"| Fletch | always | `Rack` | any | any | Why. |":        "no API",
		"| Fetch | always | `Rack` | any | any | |":              "needs all of",
	} {
		if _, err := ParseAccepted("page.md", tableHead+row); err == nil || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), "page.md:3: ") {
			t.Errorf("%s: error %v, want %q", row, err, want)
		}
	}
}
