package ops

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Overflowed reports whether franz-go has certainly changed a record's timestamp. It converts to
// 64-bit nanoseconds, which overflow after the year 2262, as when a producer has sent microseconds.
// That nearly always leaves a fraction of a millisecond, which no stored timestamp has.
func Overflowed(r *kgo.Record) bool { return r.Timestamp.Nanosecond()%int(time.Millisecond) != 0 }

// MayHaveOverflowed also suspects -1 and 0, which franz-go makes of the largest and smallest int64.
func MayHaveOverflowed(r *kgo.Record) bool {
	millis := r.Timestamp.UnixMilli()
	return millis == -1 || millis == 0 || Overflowed(r)
}

// CloneRecord returns a copy of a record that does not keep its fetch response in memory.
func CloneRecord(r *kgo.Record) *kgo.Record {
	clone := *r
	clone.Key = bytes.Clone(r.Key)
	clone.Value = bytes.Clone(r.Value)

	clone.Headers = slices.Clone(r.Headers)
	for i, h := range r.Headers {
		clone.Headers[i] = kgo.RecordHeader{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)}
	}
	return &clone
}

// DecodeRecords is kgo.ProcessFetchPartition with the timestamps that are stored.
func DecodeRecords(options kgo.ProcessFetchPartitionOpts, p *kmsg.FetchResponseTopicPartition, codecs kgo.Decompressor) (kgo.FetchPartition, int64) {
	const beforeLength = 12 // a batch's length counts neither itself nor the first offset
	decoded, next := kgo.ProcessFetchPartition(options, p, codecs, nil)
	var batch kmsg.RecordBatch
	for raw, rest := p.RecordBatches, decoded.Records; len(rest) > 0 && batch.ReadFrom(raw) == nil && batch.Magic == 2; {
		n := 0
		for n < len(rest) && rest[n].Offset <= batch.FirstOffset+int64(batch.LastOffsetDelta) {
			n++
		}
		if n > 0 && batch.MaxTimestamp > math.MaxInt64/int64(time.Millisecond) || slices.ContainsFunc(rest[:n], MayHaveOverflowed) {
			restoreTimestamps(rest[:n], &batch, codecs)
		}
		raw, rest = raw[beforeLength+int(batch.Length):], rest[n:]
	}
	return decoded, next
}

// restoreTimestamps reads the timestamps of some records again from their batch.
func restoreTimestamps(records []*kgo.Record, batch *kmsg.RecordBatch, codecs kgo.Decompressor) {
	attributes := records[0].Attrs
	if attributes.TimestampType() != 0 { // a broker's clock has set them
		return
	}
	raw, _ := codecs.Decompress(batch.Records, kgo.CompressionCodecType(attributes.CompressionType())) // it has succeeded before
	for all := (kbin.Reader{Src: raw}); len(records) > 0 && len(all.Src) > 0; {
		one := kbin.Reader{Src: all.VarintBytes()}
		one.Int8() // attributes
		if delta := one.Varlong(); batch.FirstOffset+int64(one.Varint()) == records[0].Offset {
			records[0].Timestamp, records = time.UnixMilli(batch.FirstTimestamp+delta), records[1:]
		}
	}
}
