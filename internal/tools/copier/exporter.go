package copier

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ErrStartOver means that what an Exporter has returned may not fit together with the rest.
var ErrStartOver = errors.New("the log changed while it was read")

// Exporter reads one partition once, as batches that an [Importer] takes.
type Exporter struct {
	Client    *kgo.Client
	Partition Partition
	TopicID   [16]byte
	// Until is the offset to reach. A compacted log is read on to its end, since a later record may
	// have replaced one below Until.
	Until     int64
	Compacted bool

	// Start is where the first batch begins, and Skipped counts the offsets after it that the source
	// deleted before they were read.
	Start, Skipped int64
	Done           bool
	Converter

	from    logReader // without a leader after an error
	begun   bool
	records []byte // the last result that had any
}

// Read returns the next batches, which may be none. After an error other than ErrStartOver it can be
// called again. It fails with ErrOpenTransaction while one keeps it from Until.
func (e *Exporter) Read(ctx context.Context) ([]byte, error) {
	page, err := e.fetch(ctx)
	if err != nil {
		e.from.leader = nil
		return nil, err
	}
	if !e.begun {
		e.Start, e.End, e.Next, e.begun = page.Start, page.Start, page.Start, true
	}
	if page.Start > e.Next && e.Compacted {
		return nil, fmt.Errorf("%w: its start has passed offset %d", ErrStartOver, e.Next)
	}
	before, wanted := e.Converter, page
	if !e.Compacted {
		wanted.Stable = min(page.Stable, e.Until)
	}
	batches, records, err := e.Convert(wanted)
	if err == nil && e.Next == before.Next && e.Next < wanted.Stable { // earlier compaction left a gap at Until
		batches, records, err = e.Convert(page)
	}
	if err != nil {
		e.Converter = before
		return nil, err
	}
	if e.Skipped += max(page.Start-before.Next, 0); records > 0 {
		e.records = batches
	}
	switch e.Done = e.End >= max(e.Until, wanted.Stable); {
	case e.Done || e.Converter != before:
		return batches, nil
	case e.Next < page.Stable:
		return nil, noBatch(page, e.Next)
	case e.Next < page.End:
		return nil, openTransaction(page)
	}
	return nil, fmt.Errorf("its end has fallen from %d to %d", e.Until, page.End)
}

func (e *Exporter) fetch(ctx context.Context) (Page, error) {
	if e.from.leader == nil {
		now, err := locate(ctx, e.Client, e.Partition, e.TopicID)
		if err == nil && e.begun && now.epoch != e.from.epoch {
			err = e.checkLeader(ctx, now)
		}
		if err != nil {
			return Page{}, err
		}
		e.from = now
	}
	return e.from.page(ctx, e.Next, maxFetchBytes)
}

// checkLeader makes sure that a new leader continues what was read. Its cleaner may have removed a
// tombstone whose key the old leader has served, and an unclean election may have cut its log.
func (e *Exporter) checkLeader(ctx context.Context, now logReader) error {
	if e.Compacted {
		return fmt.Errorf("%w: it is compacted, and has a new leader", ErrStartOver)
	}
	t := tail{filled: e.Start, end: e.Next}
	err := Page{Batches: e.records, Stable: e.End}.each(func(b batch) error {
		if !b.visible() {
			return nil
		}
		return b.records(func(r record) { t.last, t.filled = new(r.fingerprint()), b.next() })
	})
	if err == nil {
		_, err = now.compare(ctx, t)
	}
	if errors.Is(err, ErrTruncated) {
		return fmt.Errorf("%w: its new leader has other records", ErrStartOver)
	}
	return err
}
