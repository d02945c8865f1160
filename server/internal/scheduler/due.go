package scheduler

import (
	"context"
	"sort"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/keyindex"
)

// The memory of a decoded record, and of a header, beside their bytes.
const recordOverhead, headerOverhead = 192, 48

// readAhead is the memory that a broker has for backlogs: some slots of that many bytes.
type readAhead struct {
	slots chan struct{}
	bytes int
}

// dueRecords reads the due records of a partition. It reads a backlog many rounds ahead, since each
// read inflates all batches if the due times are not in the order of the log.
type dueRecords struct {
	index   *keyindex.Index
	ahead   readAhead
	reading chan struct{} // a semaphore that bounds how many partitions inflate batches at once

	records []segment.Record // in the order of delivery
	asOf    int64            // all were due at that time
	hasSlot bool
	backlog bool // the last read was not small
	average int  // the memory of one of its records
}

// next returns up to n records for a round, and keeps them until drop.
func (d *dueRecords) next(ctx context.Context, now int64, n int) ([]segment.Record, error) {
	if len(d.records) == 0 || now < d.asOf { // the clock may have been set back
		if err := d.read(ctx, now); err != nil {
			return nil, err
		}
	}
	n = min(n, len(d.records))
	size := 0
	for i, r := range d.records[:n] {
		for _, h := range r.Headers {
			size += len(h.Key) + len(h.Value)
		}
		if size += len(r.Key) + len(r.Value); size > roundBytes && i > 0 {
			return d.records[:i], nil
		}
	}
	return d.records[:n], nil
}

func (d *dueRecords) read(ctx context.Context, now int64) error {
	d.clear()
	select {
	case d.reading <- struct{}{}:
		defer func() { <-d.reading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	limit := roundBytes
	if d.backlog {
		select {
		case d.ahead.slots <- struct{}{}:
			d.hasSlot, limit = true, d.ahead.bytes
		default:
		}
	}
	due, err := d.index.Soonest(ctx, max(limit/max(d.average, recordOverhead), 1), now, limit)
	if err != nil || len(due.Order) == 0 {
		return err
	}
	memory := len(due.Frames) + len(due.Order)*recordOverhead
	err = keyindex.EachBatch(due.Frames, func(_ segment.Header, frame []byte) error {
		return segment.Scan(frame, func(_, _ []byte) { memory += headerOverhead }, func(*segment.Record) bool { return true })
	})
	if d.average, d.backlog = memory/len(due.Order), memory > roundBytes/2; err != nil || memory > 2*limit && len(due.Order) > 1 {
		return err // the next read asks for fewer
	}
	stored, err := decode(make([]segment.Record, 0, len(due.Order)), due.Frames)
	if err != nil {
		return err
	}
	d.records, d.asOf = make([]segment.Record, len(due.Order)), now
	for i, offset := range due.Order {
		d.records[i] = stored[sort.Search(len(stored), func(at int) bool { return stored[at].Offset >= offset })]
	}
	return nil
}

// drop removes the first n records.
func (d *dueRecords) drop(n int) { d.records = d.records[n:] }

// dropStale removes the replaced and canceled records among those of a whole round.
func (d *dueRecords) dropStale(ctx context.Context) error {
	n := min(roundRecords, len(d.records))
	current, err := d.index.Current(ctx, d.records[:n])
	d.drop(n - len(current))
	copy(d.records, current)
	return err
}

// clear frees the memory.
func (d *dueRecords) clear() {
	if d.hasSlot {
		<-d.ahead.slots
	}
	d.records, d.hasSlot = nil, false
}
