package produce

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
)

// checkFormat is the stage that checks a batch's framing, size and times. On the way it shows each
// record to the schemas' check.
func (b *batch) checkFormat() *apierror.Error {
	if len(b.frame) == 0 {
		return apierror.New(kerr.InvalidRecord, "no record batch")
	}

	limits := b.limits()
	if !limits.Imported {
		clearIgnored(b.frame)
	}

	var err error
	b.header, err = b.rules.scan(b.frame, limits)
	if err == nil {
		return nil
	}

	if bad, ok := errors.AsType[*segment.BatchError](err); ok {
		b.record = bad.Record
		b.changeable = changeable(bad)
		if bad.Reason == segment.TooLarge {
			return tooLarge(b.frame, limits, err)
		}
	}
	return checkFailure(b.frame, err)
}

// tooLarge returns the rejection of a batch that exceeds one of its topic's limits, and names that limit.
func tooLarge(frame []byte, limits segment.Limits, cause error) *apierror.Error {
	if len(frame) > limits.MaxBatchBytes {
		return apierror.New(kerr.MessageTooLarge, fmt.Sprintf("the batch has %d bytes, and the topic's max.message.bytes is %d", len(frame), limits.MaxBatchBytes))
	}
	if _, err := segment.DecodeHeader(frame); err != nil {
		// The header claims a length that no batch may have.
		return checkFailure(frame, cause)
	}
	return apierror.New(kerr.MessageTooLarge, fmt.Sprintf("once decompressed, the batch is larger than the topic's millrace.batch.inflated.max.bytes, which is %d",
		limits.MaxInflatedBytes))
}

// limits returns the topic's limits at the batch's time. Clients do not retry INVALID_TIMESTAMP, so while
// the time is in doubt they admit the timestamps that are valid by either clock.
func (b *batch) limits() segment.Limits {
	limits := b.settings.Limits
	limits.Now = b.now

	// A limit of 0 admits everything as it is.
	if b.doubt > 0 && limits.After > 0 {
		limits.After += b.doubt
	}
	if b.doubt < 0 && limits.Before > 0 {
		limits.Before -= b.doubt
	}
	return limits
}

// checkStoredSize is the stage that rejects a batch that has grown too large in its topic's codec.
func (b *batch) checkStoredSize() *apierror.Error {
	if len(b.frame) <= b.settings.Limits.MaxBatchBytes {
		return nil
	}

	b.changeable = true
	return apierror.New(kerr.MessageTooLarge, fmt.Sprintf("in the codec of the topic the batch has %d bytes, and max.message.bytes is %d",
		len(b.frame), b.settings.Limits.MaxBatchBytes))
}

// Positions in a record batch, and the attribute bits that Kafka ignores in a producer's batch:
// those that it does not define, and the timestamp type, which the topic decides.
const (
	batchLengthAt     = 8
	batchLengthEnd    = 12
	batchMagicAt      = 16
	batchCRCAt        = 17
	batchAttributesAt = 21
	batchProducerAt   = 43
	ignoredAttributes = 0xff80 | 0x08
)

// clearIgnored resets, in an intact batch, what Kafka accepts and ignores but the log gives a
// meaning or rejects: some attribute bits, and a producer id below -1.
func clearIgnored(frame []byte) {
	if len(frame) < segment.HeaderSize || frame[batchMagicAt] != 2 {
		return
	}
	attributes := binary.BigEndian.Uint16(frame[batchAttributesAt:])
	producer := int64(binary.BigEndian.Uint64(frame[batchProducerAt:]))
	if attributes&ignoredAttributes == 0 && producer >= -1 || !segment.ChecksumOK(frame) {
		return
	}
	binary.BigEndian.PutUint16(frame[batchAttributesAt:], attributes&^ignoredAttributes)
	binary.BigEndian.PutUint64(frame[batchProducerAt:], uint64(max(producer, -1)))
	binary.BigEndian.PutUint32(frame[batchCRCAt:], crc32.Checksum(frame[batchAttributesAt:], crc32.MakeTable(crc32.Castagnoli)))
}

// checkFailure maps an error of segment.Check. Clients retry after CORRUPT_MESSAGE, so as in Kafka
// that code is for batches that may have been corrupted in transit. A batch that the client built
// wrongly gets INVALID_RECORD, which is not retriable.
func checkFailure(frame []byte, err error) *apierror.Error {
	f := apierror.FromBatch(err)
	whole := len(frame) >= segment.HeaderSize && int64(binary.BigEndian.Uint32(frame[batchLengthAt:])) <= int64(len(frame)-batchLengthEnd)
	switch {
	case whole && frame[batchMagicAt] > 2:
		f.Code = kerr.CorruptMessage.Code
	case f.Code == kerr.CorruptMessage.Code && (!whole || segment.ChecksumOK(frame)):
		f.Code = kerr.InvalidRecord.Code
	}
	return f
}

// recode is the stage that compresses a batch, or changes its codec, where the topic says so:
// compression.type has Kafka's meaning; with producer, a batch that came
// uncompressed is compressed by millrace.compression if that makes it smaller.
func (b *batch) recode() *apierror.Error {
	s := b.settings
	have := b.header.Attributes.Codec()
	if s.KeepCodec {
		if have != segment.CodecNone || s.AtRest == segment.CodecNone {
			return nil
		}
		if b.level.isQuick() {
			return b.compressQuickly()
		}
		return b.compress(s.AtRest)
	}

	want := s.Codec
	if want == have {
		return nil
	}
	out, err := segment.Recode(b.frame, want, s.Level, s.InflatedBytes)
	if err != nil {
		return apierror.FromBatch(err)
	}
	b.frame, b.fresh = out, true
	return nil
}

// compress replaces the frame by a smaller one, if the codec makes it smaller.
func (b *batch) compress(codec segment.Codec) *apierror.Error {
	out, smaller, err := segment.Compress(b.frame, codec)
	if err != nil {
		return apierror.New(kerr.UnknownServerError, "compress: "+err.Error())
	}
	if smaller {
		b.frame, b.fresh = out, true
	}
	return nil
}
