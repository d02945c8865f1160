package segment

import (
	"errors"
	"io"
	"sort"
)

// Compacted is what the header of a compacted segment says besides. Such a segment stands
// for the entries and offsets that header and seal name, and holds what is left of their
// records: offsets have gaps, there are no internal frames, and which entry a batch was is
// not known any more. Its last batch ends at the seal's next offset, empty if need be, so
// that every offset of the segment has a batch at or behind it.
//
// Body of format FormatHeader2: that of FormatHeader1, sealed, and then
//
//	generation   4
//	frames       4
//	clean        8
//	tombstones   4+n x 16   first offset, time
type Compacted struct {
	// Generation is above that of all segments of which this one was made; a segment as it
	// was appended has 0. It is part of the chain, so the index of an earlier one does not fit.
	Generation uint32
	// Frames is how many batches are left.
	Frames uint32
	// Clean is the offset, within the segment or at its end, below which no record has an
	// earlier one of its key in the log.
	Clean Offset
	// Tombstones say since when that is true of the tombstones below Clean; ascending.
	Tombstones []TombstoneRun
}

// TombstoneRun is the tombstones from one on, up to the next run.
type TombstoneRun struct {
	// First is the offset of the first.
	First Offset
	// Since is when what they delete was removed, in milliseconds since 1970.
	Since int64
}

const tombstoneRunSize = 16

// RunOf is the run of the tombstone at an offset; false if what it deletes may still be
// there. c may be nil.
func (c *Compacted) RunOf(offset Offset) (TombstoneRun, bool) {
	if c == nil || offset >= c.Clean {
		return TombstoneRun{}, false
	}
	n := sort.Search(len(c.Tombstones), func(n int) bool { return c.Tombstones[n].First > offset })
	if n == 0 {
		return TombstoneRun{}, false
	}
	return c.Tombstones[n-1], true
}

func (c *Compacted) encode(e *Encoder) {
	e.Uint32(c.Generation)
	e.Uint32(c.Frames)
	e.Uint64(uint64(c.Clean))
	e.Uint32(uint32(len(c.Tombstones)))
	for _, run := range c.Tombstones {
		e.Uint64(uint64(run.First))
		e.Uint64(uint64(run.Since))
	}
}

// decodeCompacted takes what follows the seal of h.
func decodeCompacted(d *Decoder, h *FileHeader) *Compacted {
	c := &Compacted{Generation: d.Uint32(), Frames: d.Uint32(), Clean: d.Offset()}
	if h.Seal == nil || c.Frames == 0 || c.Clean < h.BaseOffset || c.Clean > h.Seal.NextOffset {
		d.Fail("compacted to %d frames, clean below offset %d, with seal %+v", c.Frames, c.Clean, h.Seal)
	}
	least := h.BaseOffset
	for range d.Count(tombstoneRunSize) {
		run := TombstoneRun{First: d.Offset(), Since: int64(d.Uint64())}
		if run.First < least || run.First >= c.Clean {
			d.Fail("tombstones from offset %d on are out of order", run.First)
		}
		c.Tombstones, least = append(c.Tombstones, run), run.First+1
	}
	return c
}

// EndIndex is Cursor.Index behind the last frame of a sealed segment.
func (h *FileHeader) EndIndex() Index {
	if h.Compacted != nil {
		return h.BaseIndex + Index(h.Compacted.Frames)
	}
	return h.Seal.LastIndex + 1
}

// errNotChained is frames each of which may be good by itself.
var errNotChained = batchErrorf(Corrupt, "the frames from here on do not fit the chained checksum")

// confirm follows the chain from a place in a compacted segment to where it is known next.
// Where offsets have gaps nothing else tells a wrong base offset, and a search would pass
// over the batch that it is after.
func (r *Reader) confirm(c Cursor) error {
	goal := IndexEntry{Position: r.header.Seal.Length, Chain: r.header.Seal.Chain}
	// A search looks at the entry behind the one that it finds. If it fails, a later place does.
	_, _ = r.index.Find(func(e IndexEntry) bool {
		if e.Position > c.Position && e.Position < goal.Position {
			goal = e
		}
		return e.Position <= c.Position
	})
	end, _, err := r.LocateFrom(c, goal.Position, func(Cursor, Header) bool { return false })
	if !errors.Is(err, io.EOF) {
		return err
	}
	if end.Chain != goal.Chain {
		return r.corruption(c.Indexed, errNotChained)
	}
	return nil
}

// EachBatch calls visit for every batch of records of a sealed segment, with bytes that are
// valid during the call; an error of it ends the walk. Each CRC is checked first, but offsets
// and terms are proven by the chain, at the end: nothing may rest on them unless the result
// is nil. What is wrong is a *DamageError.
func (r *Reader) EachBatch(seal *Seal, visit func(h Header, frame []byte) error) error {
	c := r.header.Start()
	scanner := NewScanner(r.file, 0, seal.Length, ChunkFar)
	for c.Position < seal.Length {
		h, frame, err := scanner.Header()
		if err == nil {
			err = c.Fits(h)
		}
		if err == nil {
			frame, err = scanner.Frame(h)
		}
		if err == nil && !ChecksumOK(frame) {
			err = errChecksum
		}
		if err != nil {
			return r.corruption(c.Position, err)
		}
		if h.Kind() == KindRecords {
			if err := visit(h, frame); err != nil {
				return err
			}
		}
		c.Step(frame, h, nil)
		scanner.Pass(h)
	}
	if c.Chain != seal.Chain {
		return r.corruption(0, errNotChained)
	}
	return nil
}
