package produce

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/network"
)

// converted returns a batch as a topic without rules for its records would store it.
func converted(frame []byte, settings *configs.Topic, now time.Time) (batch, *apierror.Error) {
	b := newBatch(frame, settings, now)
	failure := b.convert()
	return b, failure
}

// Kafka accepts these batches. One of the bits marks the log's own entries, and must not get there.
func TestIgnoredHeaderFieldsAreCleared(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, map[string]string{"millrace.compression": "none"})
	plain := apitest.Batch(1)
	odd := bytes.Clone(plain)
	binary.BigEndian.PutUint16(odd[batchAttributesAt:], 0x8108)
	odd[batchProducerAt+7] = 0xf0 // id -16
	if got := n.ProduceOne(t, apitest.ProduceRequest("t", 0, odd)); got.ErrorCode != kerr.CorruptMessage.Code {
		t.Errorf("with a wrong CRC: code %d", got.ErrorCode)
	}
	binary.BigEndian.PutUint32(odd[batchCRCAt:], crc32.Checksum(odd[batchAttributesAt:], crc32.MakeTable(crc32.Castagnoli)))
	if got := n.ProduceOne(t, apitest.ProduceRequest("t", 0, odd)); got.ErrorCode != 0 {
		t.Fatalf("code %d: %s", got.ErrorCode, apitest.Text(got.ErrorMessage))
	}
	if stored := n.Cluster.Replica("t", 0).Records.Stored()[0]; !bytes.Equal(stored[batchCRCAt:], plain[batchCRCAt:]) {
		t.Errorf("stored %x, want %x", stored, plain)
	}
}

func TestRejectionNamesTheLimitOfSize(t *testing.T) {
	broker, err := configs.NewBroker(nil)
	apitest.Must(t, err)
	plain := segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Value: make([]byte, 2<<20)}}, segment.BuildOptions{})
	compressed, err := segment.Recode(bytes.Clone(plain), segment.CodecZstd, 1, segment.DefaultMaxInflated)
	apitest.Must(t, err)

	for key, frame := range map[string][]byte{"max.message.bytes": plain, "millrace.batch.inflated.max.bytes": compressed} {
		_, failure := converted(frame, broker.Topic(map[string]string{key: "1500000"}, false), time.Now())
		if failure == nil || failure.Code != kerr.MessageTooLarge.Code || !strings.Contains(failure.Message, key) || !strings.HasSuffix(failure.Message, " 1500000") {
			t.Errorf("beyond %s, a batch gets %v", key, failure)
		}
	}
}

func TestCompressionLevels(t *testing.T) {
	broker, err := configs.NewBroker(nil)
	apitest.Must(t, err)
	for codec, levels := range map[string][]string{"gzip": {"1", "-1", "9"}, "lz4": {"9", "17"}, "zstd": {"-131072", "1", "22"}} {
		stored := func(sent []byte, level string) int {
			values := map[string]string{"compression.type": codec, "compression." + codec + ".level": level}
			got, failure := converted(bytes.Clone(sent), broker.Topic(values, false), time.Now())
			if failure != nil {
				t.Fatal(failure)
			}
			h, err := segment.Check(got.frame, segment.Limits{})
			apitest.Must(t, err)
			if plain, _ := segment.Inflate(got.frame, 1<<20); h.Attributes.Codec().String() != codec || !bytes.Equal(plain, sent) {
				t.Errorf("%s at %s: stored as %v, or with other records", codec, level, h.Attributes.Codec())
			}
			return len(got.frame)
		}
		stored(apitest.Batch(1), levels[0]) // also what becomes larger
		before := len(apitest.ProseBatch())
		for _, level := range levels {
			size := stored(apitest.ProseBatch(), level)
			if size >= before {
				t.Errorf("%s at %s: %d bytes, %d with less effort", codec, level, size, before)
			}
			before = size
		}
	}
}

// How a batch is stored, by topic configuration and codec of the producer.
func TestStoredCodec(t *testing.T) {
	for _, row := range []struct {
		name    string
		configs map[string]string
		sent    segment.Codec
		want    segment.Codec
	}{
		{"plain is compressed at rest", nil, segment.CodecNone, segment.CodecZstd},
		{"the producer's codec is kept", nil, segment.CodecLZ4, segment.CodecLZ4},
		{"at rest with gzip", map[string]string{"millrace.compression": "gzip"}, segment.CodecNone, segment.CodecGzip},
		{"not at rest", map[string]string{"millrace.compression": "none"}, segment.CodecNone, segment.CodecNone},
		{"compression.type changes the codec", map[string]string{"compression.type": "snappy"}, segment.CodecGzip, segment.CodecSnappy},
		{"compression.type applies to plain", map[string]string{"compression.type": "lz4"}, segment.CodecNone, segment.CodecLZ4},
		{"compression.type uncompressed", map[string]string{"compression.type": "uncompressed"}, segment.CodecZstd, segment.CodecNone},
	} {
		t.Run(row.name, func(t *testing.T) {
			broker, err := configs.NewBroker(nil)
			if err != nil {
				t.Fatal(err)
			}
			sent := apitest.BigBatch()
			if row.sent != segment.CodecNone {
				sent, _, err = segment.Compress(sent, row.sent)
				if err != nil {
					t.Fatal(err)
				}
			}
			got, failure := converted(sent, broker.Topic(row.configs, false), time.Now())
			if failure != nil {
				t.Fatal(failure)
			}
			h, err := segment.DecodeHeader(got.frame)
			if err != nil || h.Attributes.Codec() != row.want || !segment.ChecksumOK(got.frame) {
				t.Fatalf("stored as %v (%v)", h.Attributes.Codec(), err)
			}
			records, err := segment.Records(got.frame, 1<<20)
			if err != nil || len(records) != 1 || len(records[0].Value) != 3000 {
				t.Fatalf("records: %v", err)
			}
		})
	}
}

// With LogAppendTime the leader's clock counts, and what the producer says is
// not judged.
// The time is read in the order of the requests, although the later one is prepared first here.
func TestLogAppendTime(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Topic(t, "t", 1, map[string]string{"message.timestamp.type": "LogAppendTime"})

	var pipeline Pipeline
	session := &network.Session{}
	begin := func(waitsForFinish bool) *Request {
		future := segment.Record{Timestamp: time.Now().Add(1000 * time.Hour).UnixMilli(), Value: make([]byte, flushBytes)}
		body := apitest.ProduceRequest("t", 0, segment.Build([]segment.Record{future}, segment.BuildOptions{}))
		in := &network.Request{Body: body, Size: flushBytes, Received: time.Now(), Alone: waitsForFinish}
		return n.handler.Begin(t.Context(), &pipeline, in, n.Caller(session))
	}

	requests := []*Request{begin(true), begin(false)}
	for requests[1].Worked() == 0 {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(2 * time.Millisecond)

	last := time.Now().UnixMilli()
	for i, request := range requests {
		response, err := request.Finish(t.Context(), session)
		apitest.Must(t, err)
		told := response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].LogAppendTime

		frame := n.Cluster.Replica("t", 0).Records.Stored()[i]
		h, err := segment.DecodeHeader(frame)
		if err != nil || !h.Attributes.LogAppendTime() || h.MaxTimestamp != told || !segment.ChecksumOK(frame) {
			t.Fatalf("batch %d: %+v and %v, with the time %d in the response", i, h, err, told)
		}
		if told < last || told > time.Now().UnixMilli() {
			t.Errorf("batch %d has the time %d, want one from %d on", i, told, last)
		}
		last = told
	}
}

// TestSmallBatchDoesNotRetainItsRequest (docs/internals/raft.md#adapters): the log keeps recent batches
// in memory, and counts their own bytes. One that is a small part of its request must not keep all
// of it.
func TestSmallBatchDoesNotRetainItsRequest(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.Topic(t, "t", 1, map[string]string{"millrace.compression": "none"})
	for name, row := range map[string]struct {
		others int // bytes of the request beside the batch
		copied bool
	}{"small part": {10_000, true}, "most of it": {10, false}} {
		batch := apitest.Batch(1)
		request := append(batch[:len(batch):len(batch)], make([]byte, row.others)...)
		item := &produceItem{topic: topic, frame: request[:len(batch)]}
		p := &Request{handler: n.handler, size: len(request)}
		if p.prepareItem(t.Context(), item); item.failure != nil {
			t.Fatal(item.failure)
		}
		request[0] ^= 1
		if copied := item.frame[0] != request[0]; copied != row.copied {
			t.Errorf("%s: copied: %t", name, copied)
		}
	}
}
