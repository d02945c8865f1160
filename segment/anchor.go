package segment

import (
	"errors"
	"hash/crc32"
)

// A frame's own CRC covers neither its offset nor its term, and says nothing of whether it
// belongs where it is. The chain does, and it is known at some places without a look at the
// frames: at the start of a segment, at its index entries, at its seal, and where a log has
// entries in memory. These are the anchors, written as IndexEntry. The frames between two
// neighbours are a stretch.
//
// A frame is sound if the headers of its stretch lead from the one anchor to the other, and its
// CRC is right. So damage to records costs their frame, and damage to a header its stretch.

// errChain is a stretch whose frames are not those that were written there.
var errChain = batchErrorf(Corrupt, "the frames do not fit the chained checksum")

// Chained is the chain behind a frame, given that before it.
func Chained(chain uint32, frame []byte) uint32 {
	return crc32.Update(chain, castagnoli, frame[:HeaderSize])
}

// anchor is the cursor's place.
func (c Cursor) anchor() IndexEntry { return c.entry() }

// reached reports whether the cursor has come to an anchor, over the right frames.
func (c *Cursor) reached(to IndexEntry) bool { return c.Position == to.Position && c.Chain == to.Chain }

// SealedEnd is the anchor behind the last frame of a sealed segment.
func (h *FileHeader) SealedEnd() IndexEntry {
	s := h.Seal
	return IndexEntry{Index: h.EndIndex(), Offset: s.NextOffset, Position: s.Length, MaxTimestamp: s.MaxTimestamp, Chain: s.Chain}
}

// headerWalk goes over the headers of frames.
type headerWalk struct {
	scanner *Scanner
	at      Cursor
	due     []IndexEntry
	// visit is called with the scanner before a frame and at behind it. May be nil.
	visit func(before Cursor, h Header) error
}

// until goes on to a position. The error is for badFrame.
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

// reach goes on to an anchor, and compares.
func (p *headerWalk) reach(to IndexEntry) error {
	err := p.until(to.Position)
	if err == nil && !p.at.reached(to) {
		return errChain
	}
	return err
}

// stretch is the last anchor below end for which before is true (see IndexFile.Find), and the
// next. Where the index is bad they are further apart.
func (r *Reader) stretch(end IndexEntry, before func(IndexEntry) bool) (from Cursor, to IndexEntry, err error) {
	from, to = r.header.Start(), end
	_, err = r.index.Find(func(e IndexEntry) bool { // a search closes in from both sides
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

// MetBadIndex reports whether a check has met a bad index entry since the last call.
func (r *Reader) MetBadIndex() bool { return r.badIndex.Load() && r.badIndex.Swap(false) }

// Vouch proves the headers over which a cursor has come, by going on to the next anchor.
// That is end at the latest. Wrong ones are a *DamageError.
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

// Check is a *DamageError unless whole frames that were read from a position are sound. end is
// an anchor at or behind their end, beyond which nothing is read. internal is the first internal
// frame among them; its position is -1 without one.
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

// checkNext is the header of the first of some frames, if that is whole, may come next, and has the
// right CRC.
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

// Want names frames in a way that holds on every replica, wherever its segments end.
type Want struct {
	// Index is the Raft index of the first. With 0, and in a compacted segment, it is the first
	// batch that ends behind Offset, and internal frames are left out.
	Index Index
	// Offset is the base offset of the first.
	Offset Offset
	// Bytes is how much is wanted; only a single frame may be more.
	Bytes int64
	// Chain is the taker's before and behind the first frame, or zeros where it does not know both.
	Chain [2]uint32
}

// Met reports whether frames may be those that are wanted. Others are not worth sending: a
// replica may have compacted them, or have another entry at that index.
func (w Want) Met(frames []byte) bool {
	return len(frames) >= HeaderSize && (w.Chain == [2]uint32{} || Chained(w.Chain[0], frames) == w.Chain[1])
}

// Salvage reads frames as far as they are sound, and not beyond an anchor. It is for a segment
// that may be damaged: it may return frames together with the *DamageError that ended them.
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
			return nil // the headers behind it may still prove what is before it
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

// maxMarks is how many entries an index may have before Mark adds no more, see maxIndexSize.
const maxMarks = 1 << 19

// Mark gives the end an index entry before one is due, which reaches the file like any other.
// Without it a later process could not tell whether the last frames are those that were written.
func (w *Writer) Mark() {
	if w.end.Position > w.end.Indexed && w.index.Len() < maxMarks {
		w.index.Add([]IndexEntry{w.end.entry()})
	}
}

// Headers visits the frames from the first up to an anchor, and reads no records. What it has
// said of them counts only if it returns nil.
func (r *Reader) Headers(end IndexEntry, visit func(Visited)) error {
	p := headerWalk{scanner: NewScanner(r.file, 0, end.Position, ChunkFar), at: r.header.Start()}
	p.visit = func(c Cursor, h Header) error {
		v := Visited{Header: h, Index: c.Index, Position: c.Position, Chain: c.Chain}
		if h.Kind() != KindRecords {
			frame, err := p.scanner.Frame(h)
			if err == nil {
				_, err = c.checkNext(frame)
			}
			if err == nil {
				v.Kind, v.Content, err = DecodeInternal(frame)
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
