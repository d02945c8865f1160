package source

import (
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
)

// This file notices a partition that has lost records of the table, and has grown again past its offset. It
// reads once more from the table's last record up to that offset, and must find what was there before.

// ErrOtherHistory ends the messages about a topic that has lost records of the table.
var ErrOtherHistory = errors.New("the topic was restored or replaced, and going on would skip new records; choose a new location")

// identify leaves out the timestamp and the headers, which a mirror may change.
func identify(r *kgo.Record) table.LastRecord {
	ofKey := crc32.ChecksumIEEE(r.Key)
	return table.LastRecord{Offset: r.Offset, Checksum: crc32.Update(ofKey, crc32.IEEETable, r.Value)}
}

// rewind begins a comparison: at the start, after a failure, and for a new leader.
func (p *partition) rewind() {
	p.cursor = p.next
	if p.last != nil {
		p.cursor = p.last.Offset
	}
}

// withoutKnown drops the records before next. From the last record on, which may be compacted away by now,
// there was no other, so any other shows another history.
func (p *partition) withoutKnown(records []*kgo.Record) ([]*kgo.Record, error) {
	for len(records) > 0 && records[0].Offset < p.next {
		if identify(records[0]) != *p.last {
			return nil, otherRecordError(p.id, records[0].Offset)
		}
		records = records[1:]
	}
	return records, nil
}

// checkMissingLast fails if a fetch from the last record's offset finds a transaction's marker or an aborted
// record there. Compaction leaves nothing, which a mirror may fill with an inert marker.
func (p *partition) checkMissingLast(raw ops.Page, committed []*kgo.Record) error {
	if p.last == nil || raw.Offset != p.last.Offset || beginsAt(committed, raw.Offset) {
		return nil
	}

	withAll := kgo.ProcessFetchPartitionOpts{Offset: raw.Offset, KeepControlRecords: true}
	all, _ := ops.DecodeRecords(withAll, raw.Raw, ops.NewBudget(decodedBytes))
	if !beginsAt(all.Records, raw.Offset) {
		return nil
	}

	// The last record itself is here if the budget of the response has kept it from being decoded.
	found := all.Records[0]
	if found.ProducerID == protocol.InertProducerID || identify(found) == *p.last {
		return nil
	}
	return otherRecordError(p.id, raw.Offset)
}

func beginsAt(records []*kgo.Record, offset int64) bool {
	return len(records) > 0 && records[0].Offset == offset
}

func beyondEndError(partition int32, next, end int64) error {
	return fmt.Errorf("partition %d ends at offset %d, and the table has it up to %d; if a mirror or a restore is still copying it, wait; if not, %w",
		partition, end, next, ErrOtherHistory)
}

func otherRecordError(partition int32, offset int64) error {
	return fmt.Errorf("partition %d has another record at offset %d than the table: %w", partition, offset, ErrOtherHistory)
}
