package segment

import (
	"errors"
	"io"
	"iter"

	"github.com/millrace/millrace/segment/vfs"
)

// Piece is a part of a .log file: a frame, or bytes that are not one.
type Piece struct {
	// Position is where it begins, in bytes.
	Position int64
	// Size is its length in bytes.
	Size int64
	// Header is that of Frame.
	Header Header
	// Frame is nil for bytes that are no frame. It is valid until the next piece.
	Frame []byte
	// Bad says what is wrong; empty for a frame with the right checksum.
	Bad string
}

// Survey walks a .log file for inspection by an operator. It needs no other file, and after
// corruption it searches for the next frame. That is a guess, since a record may contain a batch,
// so no decision may depend on it. The pieces are contiguous from byte 0 to the trailing zeros. An
// error is an I/O error, and is yielded last.
func Survey(file vfs.File) iter.Seq2[Piece, error] {
	return func(yield func(Piece, error) bool) {
		size, filled, err := measure(file)
		if errors.Is(err, io.EOF) { // sealing has freed preallocated space meanwhile
			size, filled, err = measure(file)
		}
		for s := NewScanner(file, 0, size, ChunkFar); err == nil && s.pos < filled; {
			var p Piece
			if p, err = s.survey(filled); err == nil && !yield(p, nil) {
				return
			}
			s.pos = p.Position + p.Size
		}
		if err != nil {
			yield(Piece{}, err)
		}
	}
}

// measure returns the size of a file, and where the zeros at its end begin.
func measure(file vfs.File) (size, filled int64, err error) {
	if size, err = file.Size(); err == nil {
		filled, err = lastNonZero(file, 0, size)
	}
	return size, filled, err
}

// survey returns the next piece; from filled on there are only zeros.
func (s *Scanner) survey(filled int64) (Piece, error) {
	p, err := s.pieceAt(s.pos)
	if err != nil || p.Bad == "" {
		return p, err
	}
	if p.Frame != nil { // the length may be corrupt: trust it if the next frame agrees
		next, err := s.pieceAt(p.Position + p.Size)
		if err != nil {
			return p, err
		}
		if next.Frame != nil && next.Header.BaseOffset == p.Header.NextOffset() {
			return s.pieceAt(p.Position)
		}
	}
	end, err := s.search(p.Position+1, filled)
	if err == nil && p.Frame != nil && (p.Position+p.Size == end || end == filled && p.Position+p.Size > end) {
		return s.pieceAt(p.Position)
	}
	return Piece{Position: p.Position, Size: end - p.Position, Bad: p.Bad}, err
}

// pieceAt reads the frame at a position, or says why there is none.
func (s *Scanner) pieceAt(position int64) (p Piece, err error) {
	s.pos, p.Position = position, position
	if p.Header, _, err = s.Header(); err == nil {
		p.Frame, err = s.Frame(p.Header)
	}
	if p.Size = int64(len(p.Frame)); err == nil && !ChecksumOK(p.Frame) {
		err = errChecksum
	}
	if err != nil {
		p.Bad, err = badFrame(err)
	}
	return p, err
}

// search returns the first position in [from, to) of a frame with a valid checksum, or to. Records
// may look like headers of long frames at every byte, so after much fruitless reading it reads a
// frame only if what follows is consistent with it.
func (s *Scanner) search(from, to int64) (int64, error) {
	inVain := int64(0)
	for s.pos = from; s.pos < to; s.pos++ {
		if raw, err := s.peek(HeaderSize); err == nil && (raw[atMagic] != magicV2 || inVain > MaxFrameSize && !s.followed(raw, to)) {
			continue // without making an error for each byte
		}
		p, err := s.pieceAt(s.pos)
		if err != nil || p.Bad == "" {
			return s.pos, err
		}
		inVain += p.Size
	}
	return to, nil
}

// followed reports whether the frame with this header is followed by its next offset, or ends
// about where the file is filled.
func (s *Scanner) followed(raw []byte, filled int64) bool {
	h, err := DecodeHeader(raw)
	if err != nil {
		return false
	}
	end := s.pos + int64(h.FrameSize())
	if end >= filled {
		return end-filled < HeaderSize
	}
	next, _, err := NewScanner(s.file, end, s.end, HeaderSize).Header()
	return err == nil && next.BaseOffset == h.NextOffset()
}
