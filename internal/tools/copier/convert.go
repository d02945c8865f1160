package copier

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// Page is a part of a source's log, as a read_committed Fetch returns it.
type Page struct {
	// Batches begins with the first batch that ends after the requested offset. The last one may
	// be cut short.
	Batches []byte
	// Aborted lists the aborted transactions that overlap the batches.
	Aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction
	// Start, Stable and End are the log start, the last stable offset and the high watermark.
	Start, Stable, End int64
}

// lacks reports whether the page at an offset is empty although later offsets are stable.
func (p Page) lacks(offset int64) bool { return len(p.Batches) == 0 && max(offset, p.Start) < p.Stable }

// batch is a whole batch in format 2, with a valid CRC.
type batch struct {
	segment.Header
	frame   []byte
	aborted bool
}

func (b batch) base() int64 { return int64(b.BaseOffset) }
func (b batch) next() int64 { return int64(b.NextOffset()) }

// visible reports whether a read_committed consumer gets records from the batch.
func (b batch) visible() bool { return !b.aborted && !b.Attributes.Control() && b.NumRecords > 0 }

// In all formats a batch begins with its offset and length, and has its format at the same place.
const atLength, lengthEnd, atMagic = 8, 12, 16

// each visits the whole batches below the stable offset, up to the first error.
func (p Page) each(visit func(batch) error) error {
	pending, aborting := p.Aborted, map[int64]bool{}
	slices.SortFunc(pending, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	for rest, next := p.Batches, int64(0); len(rest) > atMagic; {
		size := lengthEnd + int64(binary.BigEndian.Uint32(rest[atLength:]))
		if size <= atMagic || size > segment.MaxFrameSize {
			return fmt.Errorf("its size is %d bytes, and the limit is %d", size, segment.MaxFrameSize)
		}
		if size > int64(len(rest)) {
			break
		}
		b, err := decode(rest[:size:size])
		if err != nil || b.next() > p.Stable {
			return err
		}
		if b.base() < next { // no CRC covers the base offset
			return fmt.Errorf("its offset falls back to %d", b.base())
		}
		rest, next = rest[size:], b.next()
		for ; len(pending) > 0 && pending[0].FirstOffset < next; pending = pending[1:] {
			aborting[pending[0].ProducerID] = true
		}
		if !b.Attributes.Control() {
			b.aborted = b.Attributes.Transactional() && aborting[b.ProducerID]
		} else if m, err := segment.DecodeMarker(b.frame); err == nil && !m.Commit {
			delete(aborting, b.ProducerID)
		}
		if err := visit(b); err != nil {
			return err
		}
	}
	return nil
}

func decode(frame []byte) (b batch, err error) {
	if frame[atMagic] < 2 {
		if frame, err = rebuild(frame); err != nil {
			return b, err
		}
	}
	if b.Header, err = segment.DecodeHeader(frame); err == nil && !segment.ChecksumOK(frame) {
		err = errors.New("its checksum is wrong")
	}
	b.frame = frame
	return b, err
}

// Converter turns the pages of one partition into batches for [Import]. Both offsets begin at the
// end of the target's log.
type Converter struct {
	// End is where the target's log ends once it has all that Convert has returned.
	End int64
	// Next is the offset of the next page. No record lies between End and Next.
	Next int64
	// Strict decodes all records, to find a batch with a valid CRC that the target would reject.
	Strict bool
}

// maxGrowth bounds the result of Convert by the size of the page, since a batch that is compressed
// again can grow.
const maxGrowth = 4

var errEnough = errors.New("the rest of the page is not needed")

// Convert converts the page at c.Next, or at the source's start if that is higher. It overwrites
// the page, and batches may share its memory. With an error, which wraps [ErrCorrupt], it returns
// what precedes the bad batch.
func (c *Converter) Convert(page Page) (batches []byte, records int64, err error) {
	out := output{page: page.Batches, end: c.End}
	if page.Start > c.Next {
		err = out.fill(page.Start)
		c.Next = max(c.Next, out.end)
	}
	if err == nil {
		err = page.each(func(b batch) error {
			if err := c.add(&out, b); err != nil {
				return err
			}
			if c.Next = max(c.Next, b.next()); len(out.batches) > maxGrowth*len(page.Batches) {
				return errEnough
			}
			return nil
		})
	}
	if err == errEnough {
		err = nil
	}
	if err != nil || c.Next >= page.Stable { // no batch follows that could be widened
		err = cmp.Or(err, out.fill(c.Next))
	}
	c.End = out.end
	if err != nil {
		err = fmt.Errorf("%w, at offset %d: %w; move the source's leader to a sound replica, "+
			"or repair its log", ErrCorrupt, c.Next, err)
	}
	return out.batches, out.records, err
}

func (c *Converter) add(out *output, b batch) error {
	switch {
	case b.next() <= c.Next, b.aborted, b.NumRecords == 0:
		return nil
	case b.Attributes.Control():
		return out.fill(b.next())
	case c.Strict:
		if err := b.records(func(record) {}); err != nil {
			return err
		}
	}
	switch {
	case b.base() < out.end:
		var err error
		if b, err = b.rebase(out.end, segment.DefaultMaxInflated); err != nil || b.NumRecords == 0 {
			return err
		}
	case b.base() > out.end && b.next()-out.end <= maxSpan:
		// Markers fill the gap before a batch that cannot be widened.
		if wide, err := b.rebase(out.end, maxWidened); err == nil {
			b = wide
		}
	}
	if err := out.fill(b.base()); err != nil {
		return err
	}
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = -1, -1, -1
	b.Attributes &= codecBits | appendTimeBit
	out.append(seal(b.Header, b.frame))
	out.end, out.records = b.next(), out.records+int64(b.NumRecords)
	return nil
}

// output collects batches without gaps between them.
type output struct {
	page         []byte // nil once batches is no longer a prefix of it
	batches      []byte
	end, records int64
}

// append copies nothing as long as each batch is still at its place in the page.
func (o *output) append(frame []byte) {
	if at := len(o.batches); at < len(o.page) && &o.page[at] == &frame[0] {
		o.batches = slices.Clip(o.page[:at+len(frame)])
		return
	}
	o.batches = slices.Grow(o.batches, max(0, len(o.page)-len(o.batches)))
	o.page, o.batches = nil, append(o.batches, frame...)
}

// maxGap is the gap whose markers take 10 MiB. A wider one comes from a damaged offset.
const maxGap = 1 << 48

// fill appends inert markers up to an offset.
func (o *output) fill(to int64) error {
	if to-o.end > maxGap {
		return fmt.Errorf("the offsets jump to %d", to)
	}
	for o.end < to {
		span := min(to-o.end, maxSpan)
		o.append(inertMarker(o.end, span))
		o.end += span
	}
	return nil
}
