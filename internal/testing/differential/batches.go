package differential

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Positions in a record batch of magic 2.
const (
	lengthAt     = 8
	lengthEnd    = 12
	crcAt        = 17
	attributesAt = 21
	producerAt   = 43
	headerSize   = 61
)

// Bits of a batch's attributes.
const (
	codecBits        = 0x07
	appendTimeBit    = 0x08
	transactionalBit = 0x10
	controlBit       = 0x20
)

func checksum(batch []byte) uint32 {
	return crc32.Checksum(batch[attributesAt:], crc32.MakeTable(crc32.Castagnoli))
}

// replaceProducer returns a copy of a batch with another producer id. A wrong CRC stays wrong.
func replaceProducer(batch []byte, replace func(int64) int64) []byte {
	if len(batch) < headerSize {
		return batch
	}
	out := bytes.Clone(batch)
	producer := replace(int64(binary.BigEndian.Uint64(batch[producerAt:])))
	binary.BigEndian.PutUint64(out[producerAt:], uint64(producer))
	end := lengthEnd + int(int32(binary.BigEndian.Uint32(batch[lengthAt:])))
	if end >= headerSize && end <= len(batch) {
		crc := binary.BigEndian.Uint32(batch[crcAt:]) ^ checksum(batch[:end]) ^ checksum(out[:end])
		binary.BigEndian.PutUint32(out[crcAt:], crc)
	}
	return out
}

// fetchedBatch is what a consumer can tell of a record batch.
type fetchedBatch struct {
	BaseOffset      int64
	Valid           bool // the CRC is right and the records can be decoded
	LeaderEpoch     int32
	Codec           string
	Flags           int16
	LastOffsetDelta int32
	MaxTimestamp    int64 // 0 if it is the broker's time
	ProducerID      int64
	ProducerEpoch   int16
	FirstSequence   int32
	Records         []fetchedRecord
}

type fetchedRecord struct {
	Offset    int64
	Timestamp int64 // 0 if it is the broker's time
	Key       []byte
	Value     []byte
	Headers   []kmsg.Header
	Marker    *fetchedMarker // in place of the value and the headers of a control record
}

// fetchedMarker has fields of its own, so that a row of the table can name them without accepting
// a difference in the records of a producer.
type fetchedMarker struct {
	kmsg.EndTxnMarker
	Headers []kmsg.Header
}

// decodeBatches decodes the records of a fetch response. Like every consumer it ignores a partial
// batch at the end, which Kafka sends where a limit falls inside one.
func decodeBatches(data []byte) (batches []fetchedBatch) {
	for len(data) >= headerSize {
		size := lengthEnd + int(binary.BigEndian.Uint32(data[lengthAt:]))
		if size > len(data) || size < headerSize {
			break
		}
		batches = append(batches, decodeBatch(data[:size]))
		data = data[size:]
	}
	return batches
}

func decodeBatch(data []byte) fetchedBatch {
	var raw kmsg.RecordBatch
	if raw.ReadFrom(data) != nil {
		return fetchedBatch{}
	}
	codec := raw.Attributes & codecBits
	b := fetchedBatch{
		BaseOffset: raw.FirstOffset, LeaderEpoch: raw.PartitionLeaderEpoch,
		Codec: [...]string{"none", "gzip", "snappy", "lz4", "zstd", "5", "6", "7"}[codec],
		Flags: raw.Attributes &^ codecBits, LastOffsetDelta: raw.LastOffsetDelta,
		ProducerID: raw.ProducerID, ProducerEpoch: raw.ProducerEpoch, FirstSequence: raw.FirstSequence,
	}
	createTime := raw.Attributes&(appendTimeBit|controlBit) == 0
	if createTime {
		b.MaxTimestamp = raw.MaxTimestamp
	}
	plain, err := kgo.DefaultDecompressor().Decompress(raw.Records, kgo.CompressionCodecType(codec))
	if err != nil {
		return b
	}
	for len(plain) > 0 {
		length, n := binary.Varint(plain)
		var r kmsg.Record
		if n <= 0 || length < 0 || length > int64(len(plain)-n) || r.ReadFrom(plain[:n+int(length)]) != nil {
			return b
		}
		plain = plain[n+int(length):]
		record := fetchedRecord{Offset: raw.FirstOffset + int64(r.OffsetDelta), Key: r.Key, Value: r.Value, Headers: r.Headers}
		if createTime {
			record.Timestamp = raw.FirstTimestamp + r.TimestampDelta64
		}
		if raw.Attributes&controlBit != 0 {
			record.Marker, record.Value, record.Headers = &fetchedMarker{Headers: r.Headers}, nil, nil
			if record.Marker.ReadFrom(r.Value) != nil {
				return b
			}
		}
		b.Records = append(b.Records, record)
	}
	b.Valid = uint32(raw.CRC) == checksum(data) && int(raw.NumRecords) == len(b.Records)
	return b
}
