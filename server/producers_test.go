package server

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/unsynced"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// TestProducerExpirationSetting: a retry is a duplicate, however old its timestamp, until the
// setting is lowered at run time.
func TestProducerExpirationSetting(t *testing.T) {
	config := testConfig(t)
	config.Settings = map[string]string{"producer.id.expiration.check.interval.ms": "10"}
	addr := openBroker(t, config).KafkaAddr()
	createTopic1(t, apitest.NewClient(t, []string{addr}), "events", 1, 1)
	w := apitest.Dial(t, addr)
	batch := segment.Build([]segment.Record{{Timestamp: 1}}, segment.BuildOptions{Producer: &segment.Producer{ID: 7}})
	produce := func() (offset int64) {
		apitest.Eventually(t, "the batch is acknowledged", func() bool {
			p := w.Request(t, apitest.ProduceRequest("events", 0, batch)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			offset = p.BaseOffset
			return p.ErrorCode == 0
		})
		return offset
	}
	if first, retry := produce(), produce(); first != 0 || retry != 0 {
		t.Fatalf("the batch is at offset %d, and its retry at %d", first, retry)
	}
	w.MustEdit(t, "", "producer.id.expiration.ms=1")
	apitest.Eventually(t, "the producer is forgotten", func() bool { return produce() > 0 })
}

// A producer that has missed a response must not be told that its stored batch was rejected.
func TestDuplicatesComeBeforeRejections(t *testing.T) {
	t.Parallel()
	config, disk := testConfig(t), &gaugedFS{FS: unsynced.OS()}
	hook.Of(&config).FS = disk
	disk.free.Store(7e8)
	addr := openBroker(t, config).KafkaAddr()
	client, w := apitest.NewClient(t, []string{addr}), apitest.Dial(t, addr)
	for i, row := range []struct {
		edits []string
		want  *kerr.Error
	}{
		{[]string{"max.message.bytes=70"}, kerr.MessageTooLarge},
		{[]string{"max.message.bytes=1000", "compression.type=uncompressed"}, kerr.MessageTooLarge},
		{[]string{"millrace.batch.inflated.max.bytes=1024"}, kerr.MessageTooLarge},
		{[]string{"cleanup.policy=compact"}, kerr.InvalidRecord},
		{[]string{"message.timestamp.before.max.ms=1000"}, kerr.InvalidTimestamp},
		{nil, kerr.KafkaStorageError},
	} {
		topic, codec := fmt.Sprint("t", i), segment.CodecGzip
		if i%3 == 0 {
			codec = segment.CodecNone
		}
		createTopic1(t, client, topic, 1, 1)
		produce := func(producer int64, sequence int32) kmsg.ProduceResponseTopicPartition {
			batch := segment.Build([]segment.Record{{Timestamp: 1, Value: make([]byte, 2000)}, {Timestamp: 1}},
				segment.BuildOptions{Codec: codec, Producer: &segment.Producer{ID: producer, Sequence: sequence}})
			return w.Request(t, apitest.ProduceRequest(topic, 0, batch)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		}
		apitest.Eventually(t, "two batches", func() bool { return produce(7, 0).ErrorCode == 0 && produce(7, 2).ErrorCode == 0 })
		if row.edits == nil {
			disk.free.Store(4e7)
		} else {
			w.MustEdit(t, topic, row.edits...)
		}
		other := int64(7)
		apitest.Eventually(t, row.want.Message, func() bool { other++; return produce(other, 0).ErrorCode == row.want.Code })
		if p := produce(7, 2); p.ErrorCode != 0 || p.BaseOffset != 2 || len(p.ErrorRecords) > 0 {
			t.Errorf("%v: the retry gets %+v", row.edits, p)
		}
		for range 2 { // the first attempt must not make the second a duplicate
			if p := produce(7, 4); p.ErrorCode != row.want.Code {
				t.Errorf("%v: the next batch gets %+v", row.edits, p)
			}
		}
	}
}
