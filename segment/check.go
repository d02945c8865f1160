package segment

import (
	"errors"
	"math"
	"time"
)

// Limits are what a batch is checked against.
type Limits struct {
	// MaxBatchBytes bounds the frame as it was sent (max.message.bytes). 0 means MaxFrameSize,
	// which is never exceeded.
	MaxBatchBytes int
	// MaxInflatedBytes bounds the records when inflated; 0 is DefaultMaxInflated.
	MaxInflatedBytes int64
	// Before is how much older than Now a record may be
	// (message.timestamp.before.max.ms); 0 is no limit.
	Before time.Duration
	// After is how much newer than Now a record may be
	// (message.timestamp.after.max.ms); 0 is no limit.
	After time.Duration
	// Now is the broker's time.
	Now time.Time
	// RequireKeys rejects records without a key (compacted topics).
	RequireKeys bool
	// AllowControl admits control batches: for markers, never for clients.
	AllowControl bool
	// Imported admits what another log has stored: gaps between offsets, and an append time.
	Imported bool
	// HeaderRules may be nil. It is a pointer so that Limits stays comparable.
	HeaderRules *[]HeaderRule
}

// Check validates a whole frame as a client sent it, so that no later stage has to. It checks the
// header, size, CRC and codec, the fields that clients may not set, and every record (lengths,
// dense offsets, timestamps, keys). Records are decompressed as a stream and not kept. A batch with
// a valid CRC and garbage inside would block every consumer forever. Errors are *BatchError.
//
// Like Kafka, Check corrects one thing in place, with a new CRC: a max timestamp that is not the
// largest of the records. Retention depends on it.
func Check(frame []byte, limits Limits) (Header, error) { return check(frame, limits, nil) }

func check(frame []byte, limits Limits, v *visitor) (Header, error) {
	if limits.MaxBatchBytes > 0 && len(frame) > limits.MaxBatchBytes {
		return Header{}, batchErrorf(TooLarge, "%d bytes, at most %d", len(frame), limits.MaxBatchBytes)
	}
	h, err := DecodeHeader(frame)
	if err != nil {
		return h, err
	}
	if err := checkHeader(h, len(frame), limits); err != nil {
		return h, err
	}
	if !ChecksumOK(frame) {
		return h, batchErrorf(Corrupt, "checksum %#08x, the bytes have %#08x", h.CRC, checksum(frame))
	}
	newest, err := checkRecords(frame, h, limits, v)
	if err != nil {
		return h, err
	}
	if newest != h.MaxTimestamp && !h.Attributes.LogAppendTime() {
		setMaxTimestamp(frame, newest)
		return DecodeHeader(frame)
	}
	return h, nil
}

// checkHeader checks the header fields that a client controls.
func checkHeader(h Header, size int, limits Limits) error {
	switch {
	case h.FrameSize() > size:
		return batchErrorf(Corrupt, "%d bytes, the header says %d", size, h.FrameSize())
	case h.FrameSize() < size:
		return batchErrorf(InvalidRecord, "more than one batch")
	case h.Attributes&^attrClient != 0:
		return batchErrorf(InvalidRecord, "reserved attribute bits %#04x", uint16(h.Attributes&^attrClient))
	case h.Attributes.Control() && !limits.AllowControl:
		return batchErrorf(InvalidRecord, "clients may not write control batches")
	case h.Attributes.LogAppendTime() && !limits.Imported:
		return batchErrorf(InvalidTimestamp, "producers may not set the append time")
	case !h.Attributes.Codec().Known():
		return batchErrorf(UnsupportedCodec, "%s", h.Attributes.Codec())
	case h.NumRecords == 0 || h.LastOffsetDelta != h.NumRecords-1 && !limits.Imported:
		return batchErrorf(InvalidRecord, "%d records, last offset delta %d", h.NumRecords, h.LastOffsetDelta)
	case h.ProducerID < -1:
		return batchErrorf(InvalidRecord, "producer id %d", h.ProducerID)
	case h.Attributes.Transactional() && !h.Idempotent():
		return batchErrorf(InvalidRecord, "transactional without a producer id")
	case h.Idempotent() && h.ProducerEpoch < 0:
		return batchErrorf(InvalidRecord, "producer epoch %d", h.ProducerEpoch)
	case h.Idempotent() && h.BaseSequence < 0 && !h.Attributes.Control():
		return batchErrorf(InvalidRecord, "sequence %d", h.BaseSequence)
	}
	return nil
}

// checkRecords walks all records and returns their largest timestamp, -1 if none
// has one.
func checkRecords(frame []byte, h Header, limits Limits, v *visitor) (newest int64, err error) {
	payload := frame[HeaderSize:]
	codec := h.Attributes.Codec()
	if codec == CodecNone {
		return walkRecords(&walker{buf: payload, keep: v != nil, visitor: v}, h, limits)
	}
	limit := limits.MaxInflatedBytes
	if limit <= 0 {
		limit = DefaultMaxInflated
	}
	stream, err := openStream(codec, payload, limit)
	if err != nil {
		return 0, asBatchError(err)
	}
	defer stream.close()
	newest, err = walkRecords(&walker{reader: stream, buf: stream.window[:0], keep: v != nil, visitor: v}, h, limits)
	return newest, asBatchError(err)
}

// walkRecords is checkRecords over the inflated bytes.
func walkRecords(w *walker, h Header, limits Limits) (newest int64, err error) {
	oldest, youngest := timestampRange(limits)
	newest = -1
	if limits.HeaderRules != nil {
		w.rules = *limits.HeaderRules
	}
	previous, gaps := -1, int(h.LastOffsetDelta-(h.NumRecords-1))
	var raw rawRecord // not from next: copying it costs as much as parsing it
	for i := range int(h.NumRecords) {
		if err := w.record(&raw); err != nil {
			return 0, w.wrap(i, err)
		}
		timestamp := h.BaseTimestamp + raw.timestampDelta
		switch {
		case int(raw.offsetDelta) <= previous || int(raw.offsetDelta) > i+gaps:
			return 0, recordErrorf(InvalidRecord, i, "offset delta %d", raw.offsetDelta)
		case (timestamp < h.BaseTimestamp) != (raw.timestampDelta < 0):
			return 0, recordErrorf(InvalidTimestamp, i, "timestamp overflows")
		case timestamp != -1 && (timestamp < oldest || timestamp > youngest):
			return 0, recordErrorf(InvalidTimestamp, i, "timestamp %d, must be within %d and %d", timestamp, oldest, youngest)
		case raw.nullKey && limits.RequireKeys:
			return 0, recordErrorf(NullKey, i, "the topic is compacted")
		case w.matched == nil:
		case w.matched.Rejection != "":
			return 0, recordErrorf(InvalidRecord, i, "it has the header %s, but %s", w.matched.Name, w.matched.Rejection)
		default:
			w.matched = nil
		}
		if v := w.visitor; v != nil {
			v.visit(raw.key, raw.value, v.values)
			clear(v.values)
		}
		newest, previous = max(newest, timestamp), int(raw.offsetDelta)
	}
	return newest, w.end()
}

// timestampRange returns the first and last timestamp in milliseconds that the limits admit.
func timestampRange(limits Limits) (oldest, youngest int64) {
	oldest, youngest = math.MinInt64, math.MaxInt64
	now := limits.Now.UnixMilli()
	if limits.Before > 0 {
		oldest = now - limits.Before.Milliseconds()
	}
	if limits.After > 0 {
		youngest = now + limits.After.Milliseconds()
	}
	return oldest, youngest
}

// asBatchError makes every error of the decoders a *BatchError.
func asBatchError(err error) error {
	var batch *BatchError
	switch {
	case err == nil || errors.As(err, &batch):
		return err
	case errors.Is(err, ErrInflatedTooLarge):
		return batchErrorf(TooLarge, "%v", err)
	}
	return batchErrorf(Corrupt, "%v", err)
}
