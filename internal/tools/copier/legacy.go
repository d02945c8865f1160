package copier

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// rebuild returns a message of format 0 or 1, which holds others if it is compressed, in format 2.
func rebuild(message []byte) ([]byte, error) {
	inflating <- struct{}{}
	defer func() { <-inflating }()
	read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{},
		&kmsg.FetchResponseTopicPartition{RecordBatches: message}, legacyCodecs{}, nil)
	if read.Err != nil {
		return nil, read.Err
	}
	records, last := read.Records, int64(binary.BigEndian.Uint64(message))
	if len(records) == 0 || records[len(records)-1].Offset != last || last-records[0].Offset >= maxSpan {
		return nil, errors.New("its messages do not match its offset")
	}
	base, frame := records[0].Offset, make([]byte, segment.HeaderSize)
	h := segment.Header{
		BaseOffset: segment.Offset(base), LastOffsetDelta: int32(last - base), NumRecords: int32(len(records)),
		Attributes: segment.Attributes(message[atMagic+1] & codecBits), BaseTimestamp: -1, MaxTimestamp: -1,
	}
	timed := message[atMagic] == 1
	if timed {
		h.Attributes |= segment.Attributes(message[atMagic+1] & appendTimeBit)
		h.BaseTimestamp = int64(binary.BigEndian.Uint64(message[atMagic+2:]))
	}
	for _, r := range records {
		timestamp := h.BaseTimestamp // the outer message's append time overrides those inside
		if timed && !h.Attributes.LogAppendTime() {
			timestamp = r.Timestamp.UnixMilli()
		}
		h.MaxTimestamp = max(h.MaxTimestamp, timestamp)
		frame = appendRecord(frame, timestamp-h.BaseTimestamp, r.Offset-base, bodyOf(r.Key, r.Value))
	}
	return compress(h, frame)
}

// legacyCodecs decompresses within the broker's limit, where franz-go would allow 2 GiB.
type legacyCodecs struct{}

// lz4Header is how Kafka begins an LZ4 frame. In format 0 the last byte, a checksum, is wrong (KIP-57).
var lz4Header = []byte{0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82}

// Decompress implements [kgo.Decompressor].
func (legacyCodecs) Decompress(payload []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	frame := append(make([]byte, segment.HeaderSize), payload...)
	if codec == kgo.CodecLz4 && bytes.HasPrefix(payload, lz4Header[:len(lz4Header)-1]) {
		copy(frame[segment.HeaderSize:], lz4Header)
	}
	frame, err := segment.Inflate(seal(segment.Header{Attributes: segment.Attributes(codec)}, frame), segment.DefaultMaxInflated)
	if err != nil {
		return nil, err
	}
	return frame[segment.HeaderSize:], nil
}
