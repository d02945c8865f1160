//go:build differential

package differential

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// epochMillis is the time of the tests' records, unless they say otherwise.
const epochMillis = 1_700_000_000_000

// A batch is a record batch in the making. encode fills in what follows from the records.
type batch struct {
	kmsg.RecordBatch
	records []kmsg.Record
}

// newBatch makes a batch of so many records with keys, a millisecond apart, without a producer.
func newBatch(count int) *batch {
	b := &batch{RecordBatch: kmsg.RecordBatch{Magic: 2, PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		FirstTimestamp: epochMillis, MaxTimestamp: epochMillis + int64(count) - 1, NumRecords: int32(count), LastOffsetDelta: int32(count) - 1}}
	for i := range count {
		b.records = append(b.records, kmsg.Record{OffsetDelta: int32(i), TimestampDelta64: int64(i),
			Key: fmt.Append(nil, "key", i), Value: bytes.Repeat([]byte("value "), 10)})
	}
	return b
}

// from makes the batch one of an idempotent producer.
func (b *batch) from(producer int64, epoch int16, sequence int32) *batch {
	b.ProducerID, b.ProducerEpoch, b.FirstSequence = producer, epoch, sequence
	return b
}

func (b *batch) with(change func(*batch)) *batch {
	change(b)
	return b
}

// encode compresses the records with the codec in the attributes, unless Records is set.
func (b *batch) encode() []byte {
	raw := b.RecordBatch
	if raw.Records == nil {
		for _, r := range b.records {
			body := r.AppendTo(nil)[1:] // without the length, which is 0 so far
			raw.Records = append(binary.AppendVarint(raw.Records, int64(len(body))), body...)
		}
		codecs := map[int16]kgo.CompressionCodec{1: kgo.GzipCompression(), 2: kgo.SnappyCompression(), 3: kgo.Lz4Compression(), 4: kgo.ZstdCompression()}
		if codec, ok := codecs[raw.Attributes&codecBits]; ok {
			compressor, err := kgo.DefaultCompressor(codec)
			if err != nil {
				panic(err)
			}
			raw.Records, _ = compressor.Compress(new(bytes.Buffer), raw.Records)
		}
	}
	out := raw.AppendTo(nil)
	binary.BigEndian.PutUint32(out[lengthAt:], uint32(len(out)-lengthEnd))
	binary.BigEndian.PutUint32(out[crcAt:], checksum(out))
	return out
}

// produceRequest writes to one partition, in the newest version.
func (s *scene) produceRequest(topic string, partition int32, records []byte) *kmsg.ProduceRequest {
	return latest(&kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: s.topicID(topic),
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}}}}})
}

// fetchRequest reads partitions of one topic from an offset, in the newest version, without waiting.
func (s *scene) fetchRequest(topic string, offset int64, partitions ...int32) *kmsg.FetchRequest {
	req := latest(kmsg.NewPtrFetchRequest())
	req.MaxBytes = 50 << 20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: s.topicID(topic)}}
	for _, number := range partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = number, offset, 10<<20
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

// listOffsetsRequest asks one partition for the offset of a timestamp, in the newest version.
func listOffsetsRequest(topic string, partition int32, timestamp int64) *kmsg.ListOffsetsRequest {
	return latest(&kmsg.ListOffsetsRequest{ReplicaID: -1, TimeoutMillis: 60_000, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}})
}

// newProducer has both brokers hand out a producer id, and returns Kafka's.
func (s *scene) newProducer() int64 {
	s.t.Helper()
	return ask[*kmsg.InitProducerIDResponse](s, latest(kmsg.NewPtrInitProducerIDRequest())).ProducerID
}

// introduce names the client to both brokers as one that has all codecs, so that Millrace sends
// it batches as they are stored.
func (c *client) introduce() {
	c.scene.t.Helper()
	c.do(&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "kgo", ClientSoftwareVersion: "1.0"})
}
