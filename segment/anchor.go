package segment

import (
	"errors"
	"hash/crc32"
)

// A frame's own CRC covers neither its offset nor its term, and does not show whether the frame is
// in the right place. The chained checksum does (see Cursor). Its value is known at some positions
// without reading frames: at the start of a segment, at its index entries, at its seal, and where a
// log has entries in memory. These positions are called anchors, and are represented as IndexEntry.
// The frames between two neighboring anchors are called a stretch.
//
// A frame is valid if the headers of its stretch chain from one anchor to the other, and its own
// CRC matches. So corrupt records invalidate their frame, and a corrupt header invalidates its
// stretch.

// errChain means that a stretch's frames are not those that were written there.
var errChain = batchErrorf(Corrupt, "the frames do not fit the chained checksum")

// Chained extends the running CRC32C with the frame's header and returns it.
func Chained(chain uint32, frame []byte) uint32 {
	return crc32.Update(chain, castagnoli, frame[:HeaderSize])
}

// anchor returns the cursor's position as an anchor.
func (c Cursor) anchor() IndexEntry { return c.entry() }

// reached reports whether the cursor is at an anchor, with the matching checksum.
func (c *Cursor) reached(to IndexEntry) bool { return c.Position == to.Position && c.Chain == to.Chain }

// SealedEnd returns the anchor after the last frame of a sealed segment.
func (h *FileHeader) SealedEnd() IndexEntry {
	s := h.Seal
	return IndexEntry{Index: h.EndIndex(), Offset: s.NextOffset, Position: s.Length, MaxTimestamp: s.MaxTimestamp, Chain: s.Chain}
}

// headerWalk iterates over frame headers.
type headerWalk struct {
	scanner *Scanner
	at      Cursor
	due     []IndexEntry
	// visit is called for each frame, with the scanner before the frame and at after it. May be
	// nil.
	visit func(before Cursor, h Header) error
}

// until advances to a position. Its error is meant for badFrame.
func (p *headerWalk) until(position int64) error {
	for p.at.Position < position {
		before := p.at
		p.scanner.pos = before.Position
		h, raw, err := p.scanner.Header()
		if err == nil {
			err = before.Fits(h)
		}
		if err != nil {
			return err
		}
		if before.Position+int64(h.FrameSize()) > position {
			return errChain
		}
		if p.due = p.at.Step(raw, h, p.due); p.visit != nil {
			if err := p.visit(before, h); err != nil {
				return err
			}
		}
	}
	return nil
}

// reach advances to an anchor and compares the checksum.
func (p *headerWalk) reach(to IndexEntry) error {
	err := p.until(to.Position)
	if err == nil && !p.at.reached(to) {
		return errChain
	}
	return err
}

// stretch returns the last anchor below end for which before is true (see IndexFile.Find), and the
// next anchor. They are further apart where the index is corrupt.
func (r *Reader) stretch(end IndexEntry, before func(IndexEntry) bool) (from Cursor, to IndexEntry, err error) {
	from, to = r.header.Start(), end
	_, err = r.index.Find(func(e IndexEntry) bool { // the binary search closes in from both sides
		switch {
		case e.Position >= end.Position:
		case before(e):
			from = r.header.At(e)
			return true
		default:
			to = e
		}
		return false
	})
	if errors.Is(err, ErrBadIndex) {
		r.badIndex.Store(true)
		err = nil
	}
	return from, to, err
}

// MetBadIndex reports whether a check has hit a corrupt index entry since the last call.
func (r *Reader) MetBadIndex() bool { return r.badIndex.Load() && r.badIndex.Swap(false) }

// Vouch verifies the headers that a cursor has passed, by continuing to the next anchor, which is
// end at the latest. It returns a *DamageError if they are wrong.
func (r *Reader) Vouch(c Cursor, end IndexEntry) (err error) {
	to := end
	if c.Position < end.Position {
		if _, to, err = r.stretch(end, func(e IndexEntry) bool { return e.Position < c.Position }); err != nil {
			return err
		}
	}
	p := headerWalk{scanner: NewScanner(r.file, c.Position, to.Position, ChunkNear), at: c}
	if err := p.reach(to); err != nil {
		return r.corruption(p.at.Position, err)
	}
	return nil
}

// Check verifies whole frames that were read from a position, and returns a *DamageError if they
// are corrupt. end is an anchor at or after their end; nothing beyond it is read. internal is the
// first internal frame among them, with position -1 if there is none.
func (r *Reader) Check(position int64, frames []byte, end IndexEntry) (internal Internal, err error) {
	internal.Position = -1
	from, _, err := r.stretch(end, func(e IndexEntry) bool { return e.Position <= position })
	if err != nil {
		return internal, err
	}
	p := headerWalk{scanner: NewScanner(r.file, from.Position, position, ChunkNear), at: from}
	if err := p.until(position); err != nil {
		return internal, r.corruption(p.at.Position, err)
	}
	for len(frames) > 0 {
		h, err := p.at.checkNext(frames)
		if err != nil {
			return internal, r.corruption(p.at.Position, err)
		}
		if internal.Position < 0 && h.Kind() != KindRecords {
			internal = Internal{Position: p.at.Position, Offset: h.BaseOffset}
		}
		p.due = p.at.Step(frames, h, p.due[:0])
		frames = frames[h.FrameSize():]
	}
	return internal, r.Vouch(p.at, end)
}

// checkNext returns the header of the first frame, and an error unless that frame is complete, has
// a valid CRC, and may follow the cursor.
func (c *Cursor) checkNext(frames []byte) (Header, error) {
	h, err := DecodeHeader(frames)
	if err != nil {
		return h, err
	}
	if h.FrameSize() > len(frames) || !ChecksumOK(frames[:h.FrameSize()]) {
		return h, errChecksum
	}
	return h, c.Fits(h)
}

// Want identifies a range of frames in a way that is valid on every replica, wherever its segments
// end.
type Want struct {
	// Index is the Raft index of the first frame. If it is 0, and in a compacted segment, the range
	// starts with the first batch that ends after Offset, and omits internal frames.
	Index Index
	// Offset is the base offset of the first frame.
	Offset Offset
	// Bytes is the size of the range. Only a single frame may exceed it.
	Bytes int64
	// Chain is the requester's chained checksum before and after the first frame, or zeros if it
	// does not know both.
	Chain [2]uint32
}

// Met reports whether frames may be the wanted ones. Others are not worth sending: a replica may
// have compacted the frames, or have another entry at that index.
func (w Want) Met(frames []byte) bool {
	return len(frames) >= HeaderSize && (w.Chain == [2]uint32{} || Chained(w.Chain[0], frames) == w.Chain[1])
}

// Salvage reads the wanted frames as far as they are valid, and not beyond the anchor end. It is
// for a segment that may be corrupt, and may return frames together with the *DamageError that
// stopped it.
func (r *Reader) Salvage(w Want, end IndexEntry) (frames []byte, err error) {
	byIndex := w.Index > 0 && r.header.Compacted == nil
	before := func(e IndexEntry) bool { return byIndex && e.Index <= w.Index || !byIndex && e.Offset <= w.Offset }
	var full bool
	var rotten error
	p := headerWalk{scanner: NewScanner(r.file, 0, end.Position, int(min(max(w.Bytes, ChunkNear), ChunkFar)))}
	p.visit = func(c Cursor, h Header) error {
		if byIndex && c.Index < w.Index || !byIndex && (h.Kind() != KindRecords || h.NextOffset() <= w.Offset) {
			return nil
		}
		if full = full || len(frames) > 0 && int64(len(frames)+h.FrameSize()) > w.Bytes; full {
			return nil
		}
		frame, err := p.scanner.Frame(h)
		if err == nil && !ChecksumOK(frame) {
			err = errChecksum
		}
		if err != nil {
			full, rotten = true, r.corruption(c.Position, err)
			return nil // later headers may still prove the earlier frames
		}
		frames = append(frames, frame...)
		return nil
	}
	from, to, err := r.stretch(end, before)
	for p.at = from; err == nil; {
		proven, begin := len(frames), p.at.Position
		if err := p.reach(to); err != nil {
			return frames[:proven], r.corruption(begin, err)
		}
		if full || to.Position == end.Position {
			return frames, rotten
		}
		_, to, err = r.stretch(end, func(e IndexEntry) bool { return e.Position <= p.at.Position })
	}
	return frames, err
}

// maxMarks is the index size at which Mark stops adding entries; see maxIndexSize.
const maxMarks = 1 << 19

// Mark adds an index entry for the end of the segment before one is due. It is flushed like any
// other. Without it, a later process could not tell whether the last frames are those that were
// written.
func (w *Writer) Mark() {
	if w.end.Position > w.end.Indexed && w.index.Len() < maxMarks {
		w.index.Add([]IndexEntry{w.end.entry()})
	}
}

// Headers visits the frames from the first up to an anchor, reading no records but those of control
// batches. What it passed to visit is valid only if it returns nil.
func (r *Reader) Headers(end IndexEntry, visit func(Visited)) error {
	p := headerWalk{scanner: NewScanner(r.file, 0, end.Position, ChunkFar), at: r.header.Start()}
	p.visit = func(c Cursor, h Header) error {
		v := Visited{Header: h, Index: c.Index, Position: c.Position, Chain: c.Chain}
		if needsBody(h) {
			frame, err := p.scanner.Frame(h)
			if err == nil {
				_, err = c.checkNext(frame)
			}
			if err == nil {
				err = v.decodeBody(frame)
			}
			if err != nil {
				return err
			}
		}
		visit(v)
		return nil
	}
	if err := p.reach(end); err != nil {
		return r.corruption(p.at.Position, err)
	}
	return nil
}
