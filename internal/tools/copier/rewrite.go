package copier

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/segment"
)

const (
	codecBits, appendTimeBit, markerBits = 0x07, 0x08, 0x30
	// maxSpan is the most offsets that one batch covers.
	maxSpan = math.MaxInt32
	// maxWidened is the most bytes of records that are rewritten only to avoid a marker.
	maxWidened = 16 << 20
)

// inflating is a semaphore that bounds the memory of decompressed batches.
var inflating = make(chan struct{}, 4)

// record is a record whose key, value and headers stay encoded, as its body.
type record struct {
	offset, timestamp, timestampDelta int64
	body                              []byte
}

// records visits the batch's records.
func (b batch) records(visit func(record)) error {
	inflating <- struct{}{}
	defer func() { <-inflating }()
	return b.walk(segment.DefaultMaxInflated, visit)
}

func (b batch) walk(limit int64, visit func(record)) error {
	plain, err := segment.Inflate(b.frame, limit)
	if err != nil {
		return err
	}
	if int64(len(plain)-segment.HeaderSize) > limit {
		return segment.ErrInflatedTooLarge
	}
	// Filter validates each record, and raw follows it through the same bytes.
	raw := kbin.Reader{Src: plain[segment.HeaderSize:]}
	_, _, err = segment.Filter(plain, func(r segment.Record) bool {
		fields := kbin.Reader{Src: raw.VarintBytes()}
		_, delta, _ := fields.Int8(), fields.Varlong(), fields.Varint()
		visit(record{int64(r.Offset), r.Timestamp, delta, fields.Src})
		return true
	})
	return err
}

// rebase returns a copy of the batch that begins at base, without the records below that.
func (b batch) rebase(base, limit int64) (batch, error) {
	inflating <- struct{}{}
	defer func() { <-inflating }()
	h, frame := b.Header, make([]byte, segment.HeaderSize, 2*len(b.frame))
	h.BaseOffset, h.LastOffsetDelta = segment.Offset(base), int32(b.next()-1-base)
	h.NumRecords, h.MaxTimestamp = 0, -1
	err := b.walk(limit, func(r record) {
		if r.offset >= base {
			frame = appendRecord(frame, r.timestampDelta, r.offset-base, r.body)
			h.NumRecords, h.MaxTimestamp = h.NumRecords+1, max(h.MaxTimestamp, r.timestamp)
		}
	})
	if err == nil {
		frame, err = compress(h, frame)
	}
	if err == nil {
		h, err = segment.DecodeHeader(frame)
	}
	return batch{Header: h, frame: frame}, err
}

// compress seals a frame of uncompressed records, with h's codec if that makes it smaller.
func compress(h segment.Header, frame []byte) ([]byte, error) {
	codec := h.Attributes.Codec()
	h.Attributes &^= codecBits
	frame, _, err := segment.Compress(seal(h, frame), codec)
	return frame, err
}

// seal writes the header over the start of the frame, with the frame's length and CRC. The leader epoch stays, since
// an erasure goes by it when a backup is restored. An import replaces it.
func seal(h segment.Header, frame []byte) []byte {
	header := kmsg.RecordBatch{
		FirstOffset: int64(h.BaseOffset), PartitionLeaderEpoch: h.LeaderEpoch, Magic: 2, Attributes: int16(h.Attributes),
		LastOffsetDelta: h.LastOffsetDelta, FirstTimestamp: h.BaseTimestamp, MaxTimestamp: h.MaxTimestamp,
		ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch, FirstSequence: h.BaseSequence,
	}
	header.AppendTo(frame[:0])
	segment.SetRecordCount(frame, h.NumRecords)
	return frame
}

func appendRecord(frame []byte, timestampDelta, offsetDelta int64, body []byte) []byte {
	var room [1 + 2*binary.MaxVarintLen64]byte
	head := binary.AppendVarint(binary.AppendVarint(room[:1], timestampDelta), offsetDelta)
	frame = binary.AppendVarint(frame, int64(len(head)+len(body)))
	return append(append(frame, head...), body...)
}

// bodyOf returns the body of a record without headers.
func bodyOf(key, value []byte) []byte {
	return append(kbin.AppendVarintBytes(kbin.AppendVarintBytes(nil, key), value), 0)
}

var commitBody = bodyOf([]byte{0, 0, 0, 1}, make([]byte, 6))

// inertMarker returns a marker that covers span offsets. It has no timestamp, or searches by time
// would stop at it.
func inertMarker(base, span int64) []byte {
	return seal(segment.Header{
		BaseOffset: segment.Offset(base), LastOffsetDelta: int32(span - 1), Attributes: markerBits, NumRecords: 1,
		BaseTimestamp: -1, MaxTimestamp: -1, ProducerID: protocol.InertProducerID, BaseSequence: -1,
	}, appendRecord(make([]byte, segment.HeaderSize), 0, span-1, commitBody))
}
