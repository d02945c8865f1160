package segment

import (
	"bytes"
	"fmt"
	"io"
	"iter"
	"math"
	"path/filepath"
	"slices"
	"sort"

	"github.com/millrace/millrace/segment/vfs"
)

// LossyRepair describes a corrupt segment as it will be without the frames that no replica can
// supply. Each lost frame gets a placeholder, so that all others keep their offsets and indexes: an
// empty batch for the offsets of a range, as compaction leaves them, and no-ops for its other
// entries. A lost abort marker that the log still knows of is restored, because a consumer would
// otherwise skip its producer's later records too. A LossyRepair changes nothing and holds no file
// open.
type LossyRepair struct {
	// Lost lists the frames that get placeholders, in order.
	Lost []Range
	// Cut is set if unidentifiable bytes follow the last frame of an unsealed segment. They are
	// dropped.
	Cut bool
	// Aborted lists the aborted transactions that are known to end in the segment, by last offset.
	// The caller sets it before Walk.
	Aborted []AbortedTransaction

	verifier Verifier
	terms    []TermStart
	first    []byte
	entries  []IndexEntry
	epochs   map[int64]int16 // of the transactional producers, as far as Walk has come
	replaced [][]byte        // the placeholders of the ranges that Walk has reached
}

// NewLossyRepair verifies a segment and plans its repair. A seal without a length stands for a lost
// seal. An unsealed segment is known to reach at least least. terms are the log's known terms.
// first, unless nil, is the configuration that replaces a lost entry 1, because a log without any
// never gets a leader.
func NewLossyRepair(fsys vfs.FS, dir string, header *FileHeader, least Place, terms []TermStart, first []byte) (*LossyRepair, error) {
	if first != nil && header.BaseIndex == 1 {
		least.Index = max(least.Index, 2)
	}
	r := &LossyRepair{terms: terms, first: first, verifier: Verifier{FS: fsys, Dir: dir, Header: header, Pace: func(Offset, int64) error { return nil }}}
	if header.Seal != nil && header.Seal.Length > 0 {
		r.verifier.End = header.SealedEnd()
	} else if err := r.findEnd(); err != nil {
		return nil, err
	}
	d, err := r.verifier.Run()
	if err != nil {
		return nil, err
	}
	r.Lost = d.Ranges
	if end := r.verifier.End; end.Offset < least.Offset || end.Index < least.Index && header.Compacted == nil {
		r.Lost = append(r.Lost, Range{From: end, To: IndexEntry{Index: least.Index, Offset: least.Offset, Position: end.Position}})
	}
	return r, r.findTerms()
}

// findTerms finds terms that began among lost frames and are in no table. A term never begins with
// records, and a start would treat a log in which one seems to as corrupt.
func (r *LossyRepair) findTerms() error {
	file, err := r.open()
	if err != nil {
		return err
	}
	defer file.Close()
	for n, lost := range r.Lost {
		next := lost.To
		if r.verifier.Header.Compacted != nil || n+1 < len(r.Lost) && r.Lost[n+1].From.Position == next.Position {
			continue
		}
		// Walk reports the error.
		h, _, err := NewScanner(file, next.Position, r.verifier.End.Position, HeaderSize).Header()
		if err == nil && h.Kind() == KindRecords && h.Term() > r.termAt(next.Index, next.Offset) {
			r.terms = append(slices.Clip(r.terms), TermStart{Term: h.Term(), Index: next.Index - 1, Offset: next.Offset})
		}
	}
	return nil
}

func (r *LossyRepair) open() (Remains, error) {
	return OpenRemains(r.verifier.FS, filepath.Join(r.verifier.Dir, LogName(r.verifier.Header.BaseOffset)))
}

// findEnd walks from the last index entry to the last valid frame that the headers lead to.
func (r *LossyRepair) findEnd() error {
	x := &r.verifier
	entries, _, err := anchorsOf(x.FS, x.Dir, x.Header)
	if err != nil {
		return err
	}
	if x.End = x.Header.Start().anchor(); len(entries) > 0 {
		x.End = entries[len(entries)-1]
	}
	file, err := r.open()
	if err != nil {
		return err
	}
	defer file.Close()
	p := headerWalk{scanner: NewScanner(file, 0, file.Size, ChunkFar), at: x.Header.At(x.End)}
	p.visit = func(_ Cursor, h Header) error {
		frame, err := p.scanner.Frame(h)
		if err == nil && ChecksumOK(frame) {
			x.End = p.at.anchor()
		}
		return err
	}
	if _, err := badFrame(p.until(file.Size)); err != nil {
		return err
	}
	ends, err := EndsAt(x.FS, x.Dir, x.Header.BaseOffset, x.End.Position)
	r.Cut = !ends
	return err
}

// placeholders returns the frames that replace a range. Each marker and each gap between markers
// had a frame of its own, so the range has enough entries for them.
func (r *LossyRepair) placeholders(lost Range) (frames []byte) {
	at, compacted := lost.From.Offset, r.verifier.Header.Compacted != nil
	aborted := r.Aborted[sort.Search(len(r.Aborted), func(n int) bool { return r.Aborted[n].Last >= at }):]
	// A compacted segment does not count its entries, and needs only its last offset.
	for index := lost.From.Index; compacted && at < lost.To.Offset || !compacted && index < lost.To.Index; index++ {
		next, marked := lost.To.Offset, len(aborted) > 0 && aborted[0].Last < lost.To.Offset
		if marked {
			next = aborted[0].Last
		}
		if compacted {
			at = min(next, lost.To.Offset-1)
		}
		frame, base := EncodeInternal(KindNoop, at, nil), at
		switch count := min(next-at, math.MaxInt32); {
		case index == 1 && r.first != nil && !compacted:
			frame = EncodeInternal(KindConfiguration, at, r.first)
		case count > 0:
			h := Header{LastOffsetDelta: int32(count - 1), BaseTimestamp: -1, MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1}
			frame, at = make([]byte, HeaderSize), at+count
			h.put(frame)
		case marked:
			id := aborted[0].ProducerID
			frame, at, aborted = EncodeMarker(Marker{ProducerID: id, Epoch: r.epochs[id]}, -1), at+1, aborted[1:]
		}
		Stamp(frame, base, r.termAt(index, base))
		frames = append(frames, frame...)
	}
	return frames
}

// termAt returns the term of a frame, or of the last earlier frame whose term is known.
func (r *LossyRepair) termAt(index Index, offset Offset) Term {
	term, compacted := max(1, r.verifier.Header.PrevTerm), r.verifier.Header.Compacted != nil
	for _, t := range r.terms {
		if compacted && t.Offset <= offset || !compacted && t.Index <= index {
			term = max(term, t.Term)
		}
	}
	return term
}

// pieces yields the new file as alternating kept parts of the old file and placeholders.
func (r *LossyRepair) pieces(old Remains) iter.Seq[*io.SectionReader] {
	return func(yield func(*io.SectionReader) bool) {
		at := int64(0)
		for n, lost := range r.Lost {
			if !yield(io.NewSectionReader(old, at, lost.From.Position-at)) {
				return
			}
			if n == len(r.replaced) {
				r.replaced = append(r.replaced, r.placeholders(lost))
			}
			frames := r.replaced[n]
			if at = lost.To.Position; !yield(io.NewSectionReader(bytes.NewReader(frames), 0, int64(len(frames)))) {
				return
			}
		}
		yield(io.NewSectionReader(old, at, r.verifier.End.Position-at))
	}
}

// Walk visits the frames of the new file, each with the cursor after it, and returns the last
// cursor. Call it once, before Index and Frames.
func (r *LossyRepair) Walk(visit func(v Visited, behind Cursor)) (Cursor, error) {
	c := r.verifier.Header.Start()
	old, err := r.open()
	if err != nil {
		return c, err
	}
	defer old.Close()
	r.epochs = map[int64]int16{}
	for _, p := range r.verifier.Header.Producers {
		r.epochs[p.ID] = p.Epoch
	}
	for piece := range r.pieces(old) {
		for s := NewScanner(piece, 0, piece.Size(), ChunkFar); s.pos < s.end; {
			v, frame, err := nextFrame(s, c)
			if err != nil {
				return c, fmt.Errorf("%s, at offset %d: %w", LogName(r.verifier.Header.BaseOffset), c.Offset, err)
			}
			if term := v.Header.Term(); term > c.Term && !c.Sparse { // for later placeholders
				r.terms = append(slices.Clip(r.terms), TermStart{Term: term, Index: c.Index, Offset: c.Offset})
			}
			if h := v.Header; h.Attributes.Transactional() {
				r.epochs[h.ProducerID] = max(r.epochs[h.ProducerID], h.ProducerEpoch)
			}
			r.entries = c.Step(frame, v.Header, r.entries)
			visit(v, c)
			s.Pass(v.Header)
		}
	}
	return c, nil
}

// nextFrame reads the frame that comes at a cursor.
func nextFrame(s *Scanner, c Cursor) (v Visited, frame []byte, err error) {
	v.Index, v.Position = c.Index, c.Position
	if v.Header, _, err = s.Header(); err == nil {
		frame, err = s.Frame(v.Header)
	}
	if err == nil {
		_, err = c.checkNext(frame)
	}
	if err == nil && v.Header.Kind() != KindRecords {
		v.Kind, v.Content, err = DecodeInternal(frame)
	}
	if err == nil && v.Header.Attributes.Control() {
		if m, invalid := DecodeMarker(frame); invalid == nil {
			v.Marker = &m
		}
	}
	return v, frame, err
}

// Seal updates a header's seal to describe the new file. end is the result of Walk.
func (r *LossyRepair) Seal(h *FileHeader, end Cursor) {
	seal := *h.Seal
	seal.Length, seal.Chain, seal.MaxTimestamp, seal.IndexEntries = end.Position, end.Chain, end.MaxTimestamp, uint32(len(r.entries))
	if seal.NextOffset = end.Offset; h.Compacted != nil {
		h.Compacted.Frames = uint32(end.Index - h.BaseIndex)
	} else {
		seal.LastIndex, seal.LastTerm = end.Index-1, end.Term
	}
	h.Seal = &seal
}

// Index returns the content of the new index file.
func (r *LossyRepair) Index() []byte { return wholeIndex(r.verifier.Header.Start(), r.entries) }

// Frames calls use with the content of the new file of frames.
func (r *LossyRepair) Frames(use func(io.Reader) error) error {
	old, err := r.open()
	if err != nil {
		return err
	}
	defer old.Close()
	var all []io.Reader
	for piece := range r.pieces(old) {
		all = append(all, piece)
	}
	return use(io.MultiReader(all...))
}

// maxGeneration bounds the search of Identify.
const maxGeneration = 1 << 20

// Identify checks a derived header against the segment's index, and sets Compacted accordingly. The
// index's preamble has a checksum of the segment's start and its compaction generation. Identify
// reports false if the index is unusable or belongs to another segment.
func (h *FileHeader) Identify(fsys vfs.FS, dir string) bool {
	data, _ := vfs.ReadFile(fsys, filepath.Join(dir, IndexName(h.BaseOffset)), maxIndexSize)
	for generation := uint32(1); len(data) >= indexPreamble && generation < maxGeneration; generation++ {
		if bytes.HasPrefix(data, encodeIndexPreamble(h.Start())) {
			return true
		}
		if h.Seal == nil {
			break
		}
		h.Compacted = &Compacted{Generation: generation, Clean: h.BaseOffset}
	}
	h.Compacted = nil
	return false
}
