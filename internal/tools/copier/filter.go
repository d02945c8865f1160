package copier

import (
	"slices"

	"github.com/millrace/millrace/segment"
)

// BatchFilter returns a batch without some of its records, and how many are left. It does not change the frame.
type BatchFilter func(h segment.Header, frame []byte) (_ []byte, kept int, _ error)

// Filtered returns the page without the records that a filter removes. Its last batch then still ends with a record,
// so the result may end before the page does. An [Importer] fills the rest with a marker when it gets the next offset.
func (p Page) Filtered(filter BatchFilter) (Page, error) {
	var batches []batch
	lastChanged := -1
	err := p.each(func(b batch) error {
		left, err := b.filtered(filter)
		if left.NumRecords < b.NumRecords {
			lastChanged = len(batches)
		}
		batches = append(batches, left)
		return err
	})
	if err != nil || lastChanged < 0 {
		return p, err
	}

	// Some clients never reach the end of a log that ends without a record.
	if last := &batches[len(batches)-1]; lastChanged == len(batches)-1 && last.visible() {
		if err := last.endAtLastRecord(); err != nil {
			return p, err
		}
		p.Stable = last.next()
	}

	p.Batches = slices.Grow([]byte(nil), len(p.Batches))
	for _, b := range batches {
		p.Batches = append(p.Batches, b.frame...)
	}
	return p, nil
}

// filtered returns the batch without the records that a filter removes. One that is never copied stays as it is.
func (b batch) filtered(filter BatchFilter) (batch, error) {
	if !b.visible() {
		return b, nil
	}

	inflating <- struct{}{}
	defer func() { <-inflating }()

	frame, kept, err := filter(b.Header, b.frame)
	if err != nil || kept == int(b.NumRecords) {
		return b, err
	}
	return decode(frame)
}

// endAtLastRecord takes the offsets after its last record from the batch. It changes the frame.
func (b *batch) endAtLastRecord() error {
	err := b.records(func(r record) { b.LastOffsetDelta = int32(r.offset - b.base()) })
	b.frame = seal(b.Header, b.frame)
	return err
}
