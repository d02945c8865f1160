package copier

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
)

const (
	scanBytes = 64 << 10
	// stopRemedy ends the message of a partition whose source no longer matches.
	stopRemedy = "promote the target's topic to keep it, or delete it to copy again"
)

// fingerprint identifies a record.
type fingerprint struct {
	offset, timestamp int64
	body              [sha256.Size]byte
}

func (r record) fingerprint() fingerprint {
	return fingerprint{r.offset, r.timestamp, sha256.Sum256(r.body)}
}

// tail is how the target's log ends. A source that was truncated and has grown again differs there.
type tail struct {
	last        *fingerprint // nil if the log has no record
	filled, end int64        // only markers lie between them
}

// scan visits the batches that overlap a range of offsets, and returns the log's start.
func (l logReader) scan(ctx context.Context, from, to int64, visit func(batch) error) (start int64, err error) {
	for from < to {
		page, err := l.page(ctx, from, scanBytes)
		if err != nil {
			return 0, err
		}
		next := max(from, page.Start)
		err = page.each(func(b batch) error {
			if next = max(next, b.next()); b.base() >= to {
				return nil
			}
			if err := visit(b); err != nil || next < to {
				return err
			}
			return errEnough
		})
		if err != nil && err != errEnough {
			return 0, fmt.Errorf("read the batches from offset %d: %w", from, err)
		}
		if page.lacks(from) && page.Stable == to {
			return page.Start, fmt.Errorf("%w at offset %d", errNoBatch, from)
		} else if next == from {
			return 0, fmt.Errorf("offset %d was copied, but is not readable now; the stable offset is %d", from, page.Stable)
		}
		from, start = next, page.Start
	}
	return start, nil
}

// tail searches backward from the end for the last record, in growing steps.
func (l logReader) tail(ctx context.Context, end int64) (tail, error) {
	for from, step := end, int64(1); ; step *= 4 {
		from = max(0, from-step)
		t, next := tail{end: end}, int64(-1)
		var last batch
		start, err := l.scan(ctx, from, end, func(b batch) error {
			if !b.Attributes.Control() {
				t.filled = b.next()
			} else if b.base() != next { // compaction may have removed records before it
				t.filled = b.base()
			}
			if from, next = min(from, b.base()), b.next(); b.visible() {
				last = b
			}
			return nil
		})
		if next != end {
			t.filled = end
		}
		if err == nil && last.frame != nil {
			var r record
			if err = last.records(func(each record) { r = each }); r.offset >= start {
				t.last = new(r.fingerprint())
			}
		}
		if err != nil || last.frame != nil || from <= start {
			return t, err
		}
	}
}

// compare returns ErrTruncated if the source contradicts the target's tail. gone means that the
// source no longer has the last record, which compaction or retention can explain.
func (l logReader) compare(ctx context.Context, t tail) (gone bool, err error) {
	from, differs := t.filled, int64(-1)
	if t.last != nil {
		from, gone = t.last.offset, true
	}
	start, err := l.scan(ctx, from, t.end, func(b batch) error {
		return b.records(func(r record) {
			if t.last != nil && r.offset == from {
				if gone = false; !b.visible() || r.fingerprint() != *t.last {
					differs = r.offset
				}
			} else if b.visible() && r.offset >= t.filled && r.offset < t.end {
				differs = r.offset
			}
		})
	})
	if differs >= start { // a batch may hold records below the start
		return false, fmt.Errorf("%w: at offset %d it no longer has what was copied; %s", ErrTruncated, differs, stopRemedy)
	}
	if errors.Is(err, errNoBatch) { // older Kafka's compaction can remove the last batches (KAFKA-17076)
		return gone, nil
	}
	return gone && err == nil, source.explain(err)
}
