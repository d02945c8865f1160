package segment

import (
	"errors"
	"io"
	"sort"
)

// Compacted holds the additional header fields of a compacted segment. Such a segment covers the
// entries and offsets that its header and seal name, and holds their surviving records. Offsets
// have gaps, there are no internal frames, and a batch's Raft index is no longer known. The last
// batch, empty if necessary, ends at the seal's next offset, so that every offset of the segment
// has a batch at or after it.
//
// Body of format FormatHeader2: that of FormatHeader1, sealed, and then
//
//	generation   4
//	frames       4
//	clean        8
//	tombstones   4+n x 16   first offset, time
type Compacted struct {
	// Generation exceeds that of every segment from which this one was built; an uncompacted
	// segment has 0. It is part of the chained checksum, so an earlier generation's index does not
	// match.
	Generation uint32
	// Frames is how many batches are left.
	Frames uint32
	// Clean is the offset, within the segment or at its end, below which no record has an earlier
	// record of the same key in the log.
	Clean Offset
	// Tombstones records since when that has been true of the tombstones below Clean, in offset
	// order.
	Tombstones []TombstoneRun
}

// TombstoneRun covers the tombstones and transaction markers from one offset up to the next run.
type TombstoneRun struct {
	// First is the offset of the first tombstone.
	First Offset
	// Since is when the records that they delete were removed, in Unix milliseconds.
	Since int64
}

const tombstoneRunSize = 16

// RunOf returns the run of the tombstone at an offset, or false if the records that it deletes may
// still exist. c may be nil.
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

// decodeCompacted decodes what follows the seal of h.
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

// EndIndex returns Cursor.Index after the last frame of a sealed segment.
func (h *FileHeader) EndIndex() Index {
	if h.Compacted != nil {
		return h.BaseIndex + Index(h.Compacted.Frames)
	}
	return h.Seal.LastIndex + 1
}

// errNotChained means that frames do not match the chained checksum, though each may be valid by
// itself.
var errNotChained = batchErrorf(Corrupt, "the frames from here on do not fit the chained checksum")

// confirm verifies the chained checksum from a cursor in a compacted segment to the next anchor.
// With gaps in the offsets nothing else detects a wrong base offset, and a search would skip the
// batch that it wants.
func (r *Reader) confirm(c Cursor) error {
	goal := IndexEntry{Position: r.header.Seal.Length, Chain: r.header.Seal.Chain}
	// A search also visits the entry after its result. If it fails, a later anchor serves as well.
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

// EachBatch calls visit for every record batch of a sealed segment. The bytes are valid only during
// the call, and an error from visit ends the walk. Each CRC is checked first, but offsets and terms
// are proven only by the chained checksum at the end, so the caller may rely on them only if the
// result is nil. Corruption is reported as a *DamageError.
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
