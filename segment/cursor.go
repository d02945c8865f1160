package segment

import (
	"encoding/binary"
	"hash/crc32"
)

// indexInterval is how many bytes of frames an index entry covers at most, unless
// a single frame is larger.
const indexInterval = 4096

// Cursor is a position between two frames of a segment, with the state there. The writer, recovery
// and index rebuilds all advance it frame by frame, so they all compute the same Raft indexes,
// chained checksum and index entries.
//
// The chained checksum, or chain, is a CRC32C over the segment's identity (topic ID, partition,
// base index, base offset, previous term) and then the 61 bytes of each frame's header. A header
// contains the frame's own CRC, so the chain covers every byte. It detects a frame that is
// misplaced, stale, or has a flipped bit in the fields that Kafka's CRC leaves out.
type Cursor struct {
	// Position is where the next frame begins, in bytes.
	Position int64
	// Index is the Raft index of the next frame.
	Index Index
	// Offset is the base offset of the next frame.
	Offset Offset
	// Term is the term of the frame before.
	Term Term
	// MaxTimestamp is the largest record timestamp so far, -1 without records.
	MaxTimestamp int64
	// Chain is the checksum over everything before.
	Chain uint32
	// Indexed is the position of the last index entry, 0 without one.
	Indexed int64
	// Sparse is set in a compacted segment: the next frame may begin above Offset, and Index only
	// counts frames.
	Sparse bool
}

// Start returns the cursor before the segment's first frame.
func (h *FileHeader) Start() Cursor {
	var seed []byte
	seed = append(seed, h.TopicID[:]...)
	seed = binary.BigEndian.AppendUint32(seed, uint32(h.Partition))
	seed = binary.BigEndian.AppendUint64(seed, uint64(h.BaseIndex))
	seed = binary.BigEndian.AppendUint64(seed, uint64(h.BaseOffset))
	seed = binary.BigEndian.AppendUint64(seed, uint64(h.PrevTerm))
	if c := h.Compacted; c != nil { // different entries may leave the same batches
		seed = binary.BigEndian.AppendUint64(seed, uint64(h.Seal.LastIndex))
		seed = binary.BigEndian.AppendUint32(seed, c.Generation)
	}
	return Cursor{
		Index: h.BaseIndex, Offset: h.BaseOffset, Term: h.PrevTerm, MaxTimestamp: -1,
		Chain: crc32.Checksum(seed, castagnoli), Sparse: h.Compacted != nil,
	}
}

// Fits returns an error unless a frame with this header can come next: base offsets are dense,
// except in a compacted segment, and terms never decrease.
func (c *Cursor) Fits(h Header) error {
	if !c.leadsTo(h) {
		return batchErrorf(Corrupt, "base offset %d, must be %d", h.BaseOffset, c.Offset)
	}
	if h.Term() < c.Term || h.Term() > MaxTerm {
		return batchErrorf(Corrupt, "term %d after %d", h.Term(), c.Term)
	}
	return nil
}

// leadsTo reports whether a frame's base offset may be the next.
func (c *Cursor) leadsTo(h Header) bool {
	return h.BaseOffset == c.Offset || c.Sparse && h.BaseOffset > c.Offset
}

// Step moves the cursor over a frame that fits, whose first HeaderSize bytes are
// raw, and appends the index entries that become due to entries.
func (c *Cursor) Step(raw []byte, h Header, entries []IndexEntry) []IndexEntry {
	size := int64(h.FrameSize())
	if c.Position > c.Indexed && c.Position+size-c.Indexed > indexInterval {
		entries = append(entries, c.entry())
	}
	c.Position += size
	c.Index++
	c.Offset = h.NextOffset()
	c.Term = h.Term()
	if h.Kind() == KindRecords {
		c.MaxTimestamp = max(c.MaxTimestamp, h.MaxTimestamp)
	}
	c.Chain = crc32.Update(c.Chain, castagnoli, raw[:HeaderSize])
	if c.Position-c.Indexed >= indexInterval {
		entries = append(entries, c.entry())
	}
	return entries
}

// entry returns the index entry for the cursor's position, and marks it as indexed.
func (c *Cursor) entry() IndexEntry {
	c.Indexed = c.Position
	return IndexEntry{Index: c.Index, Offset: c.Offset, Position: c.Position, MaxTimestamp: c.MaxTimestamp, Chain: c.Chain}
}

// At returns the cursor at an index entry. An entry does not store the term, so At uses the
// segment's previous term as a lower bound.
func (h *FileHeader) At(e IndexEntry) Cursor {
	return Cursor{
		Position: e.Position, Index: e.Index, Offset: e.Offset, Term: h.PrevTerm, MaxTimestamp: e.MaxTimestamp,
		Chain: e.Chain, Indexed: e.Position, Sparse: h.Compacted != nil,
	}
}
