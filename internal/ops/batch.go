package ops

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// NewBatch returns an empty batch without a producer id, for a Produce request that needs no producer.
func NewBatch() kmsg.RecordBatch {
	return kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
}

// AddRecord appends a record to a batch, at the next offset.
func AddRecord(batch *kmsg.RecordBatch, record kmsg.Record) {
	record.OffsetDelta = batch.NumRecords
	batch.LastOffsetDelta = batch.NumRecords
	batch.NumRecords++

	body := record.AppendTo(nil)[1:] // without the length, which is not known before
	batch.Records = binary.AppendVarint(batch.Records, int64(len(body)))
	batch.Records = append(batch.Records, body...)
}

// EncodeBatch returns a batch with its length and checksum.
func EncodeBatch(batch *kmsg.RecordBatch) []byte {
	const lengthAt, checksumAt = 8, 17 // each covers what follows it
	frame := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(frame[lengthAt:], uint32(len(frame[lengthAt+4:])))
	binary.BigEndian.PutUint32(frame[checksumAt:], crc32.Checksum(frame[checksumAt+4:], crc32.MakeTable(crc32.Castagnoli)))
	return frame
}
