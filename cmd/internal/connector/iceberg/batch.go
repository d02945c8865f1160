package iceberg

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/follow"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/rows"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
)

const (
	// maxWaitingBytes bounds the records of other days than the open file's.
	maxWaitingBytes = 32 << 20
	// maxWaitingDays bounds the files that those become. It is high since a backlog that mixes more days gets
	// a file for nearly each record.
	maxWaitingDays = 4000
	// maxFiles is how many files a batch stores before it is full.
	maxFiles = 100
)

// batch is what the next commit appends. After an error it is discarded.
//
// A file has the rows of one day, and an open file takes much memory. So only one is open, and the records of
// other days wait.
type batch struct {
	converter *rows.Converter
	follower  *follow.Follower // nil unless the table follows a captured one
	draft     *table.Draft
	position  table.Position
	gaps      []table.Gap
	// erased has the orders whose records become no rows.
	erased table.Orders

	open         *openFile // nil before the first row
	waiting      map[int32][]*kgo.Record
	waitingBytes int64

	rows, badRows int64
	// firstBad is the place of a bad record, for the log. Its fault is left out, since that may quote the record.
	firstBad string
}

type openFile struct {
	*datafile.Writer
	day    int32
	schema *columns.Schema
}

// takes reports whether the file can get another row of a day and a schema.
//
// isFull alone does not bound the file: it counts a waiting record by its own bytes, and the row of an
// Avro record can be a thousand times as large.
func (f *openFile) takes(day int32, schema *columns.Schema) bool {
	return f.day == day && f.schema == schema && f.Size() < table.FullFileBytes
}

// newBatch returns an empty batch that begins at a position.
func newBatch(t *table.Table, converter *rows.Converter, from table.Position) *batch {
	return &batch{converter: converter, draft: t.Begin(), position: from.Clone(), waiting: map[int32][]*kgo.Record{}}
}

// add takes a page's records until it is full, and moves the position past them. It returns the rest.
func (b *batch) add(ctx context.Context, page source.Page) (rest source.Page, err error) {
	for i, record := range page.Records {
		if _, isErased := b.orderFor(record); isErased {
			// The replica has yet to remove it.
			continue
		}

		if err := b.addRecord(ctx, record); err != nil {
			return rest, err
		}

		if b.isFull() {
			page, rest = page.Split(i + 1)
			break
		}
	}

	if page.Gap != nil {
		b.gaps = append(b.gaps, *page.Gap)
	}
	page.Advance(b.position)

	if len(page.Records) > 0 {
		last := page.Records[len(page.Records)-1]
		if term, isErased := b.orderFor(last); isErased {
			b.position.NoteErased(last.Partition, last.Offset, term)
		}
	}
	return rest, nil
}

// orderFor returns the term of an order that chooses a record, if there is one.
func (b *batch) orderFor(record *kgo.Record) (term int32, isErased bool) {
	order, isErased := b.erased.Find(record.Partition, record.LeaderEpoch, record.Offset, record.Timestamp.UnixMilli(), record.Key)
	return int32(order.Term), isErased
}

// addRecord writes a record, or lets it wait for the file of its day.
func (b *batch) addRecord(ctx context.Context, record *kgo.Record) error {
	day := rows.Day(record)
	if b.open == nil || b.open.day == day {
		return b.write(ctx, day, record)
	}

	b.waiting[day] = append(b.waiting[day], ops.CloneRecord(record))
	b.waitingBytes += logreader.MemoryOf(record)
	if b.waitingBytes < maxWaitingBytes {
		return nil
	}

	// Most records are now of another day than the first was, so that day gets the open file.
	byRecords := func(one, other int32) int { return len(b.waiting[one]) - len(b.waiting[other]) }
	return b.writeWaiting(ctx, slices.MaxFunc(slices.Sorted(maps.Keys(b.waiting)), byRecords))
}

// writeWaiting writes the waiting records of a day.
func (b *batch) writeWaiting(ctx context.Context, day int32) error {
	for _, record := range b.waiting[day] {
		if err := b.write(ctx, day, record); err != nil {
			return err
		}
		b.waitingBytes -= logreader.MemoryOf(record)
	}

	delete(b.waiting, day)
	return nil
}

// isFull reports whether the batch must be committed before its time.
func (b *batch) isFull() bool {
	if b.open == nil {
		return false
	}

	isLarge := b.open.Size()+b.waitingBytes >= table.FullFileBytes
	return isLarge || b.draft.Files() >= maxFiles || len(b.waiting) >= maxWaitingDays
}

// write adds a record's row to the open file, or to a new one if that cannot take it.
func (b *batch) write(ctx context.Context, day int32, record *kgo.Record) error {
	// A record of a few bytes can have many values, so even one page may take long.
	if ctx.Err() != nil {
		return ctx.Err()
	}

	row, fault, err := b.converter.Convert(ctx, record)
	if err != nil {
		return fmt.Errorf("partition %d, offset %d: %w", record.Partition, record.Offset, err)
	}
	b.count(record, fault)

	schema := b.converter.Schema()
	if b.open == nil || !b.open.takes(day, schema) {
		if err := b.storeOpenFile(ctx); err != nil {
			return err
		}
		b.open = &openFile{Writer: datafile.NewWriter(schema), day: day, schema: schema}
	}

	return b.open.Write(row)
}

func (b *batch) count(record *kgo.Record, fault string) {
	if record.Partition == follow.ResetPartition {
		return
	}

	b.rows++
	if fault == "" {
		return
	}

	b.badRows++
	if b.follower != nil {
		b.follower.NoteBadRow(record)
	}
	if b.firstBad == "" {
		b.firstBad = fmt.Sprintf("partition %d, offset %d", record.Partition, record.Offset)
	}
}

func (b *batch) storeOpenFile(ctx context.Context) error {
	if b.open == nil {
		return nil
	}

	file := b.open
	b.open = nil
	return b.draft.Add(ctx, file.day, file.Writer)
}

// commit stores the files of all days, and appends them to the table.
func (b *batch) commit(ctx context.Context) error {
	for _, day := range slices.Sorted(maps.Keys(b.waiting)) {
		if err := b.writeWaiting(ctx, day); err != nil {
			return err
		}
	}

	if err := b.storeOpenFile(ctx); err != nil {
		return err
	}

	if b.follower != nil {
		b.position.Followed = b.follower.Stored()
	}
	return b.draft.Commit(ctx, table.Append{Schema: b.converter.Schema(), Position: b.position, Gaps: b.gaps, BadRows: b.badRows})
}
