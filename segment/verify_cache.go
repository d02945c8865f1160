package segment

import (
	"errors"
	"io"
	"sort"
	"sync"
	"time"
)

const (
	// pieceSize is the unit in which a segment's checksums are checked.
	pieceSize = 1 << 20
	// checkTTL is how long a check counts: no batch is sent that was bad on the disk that long
	// ago. It is long enough for the consumers at the end of a log to share one check, and so short
	// that they are sent the very pages that were checked. After a longer time those pages may have
	// left the cache, and a consumer would get a bad batch again and again.
	checkTTL = 2 * time.Second
)

// Checks remembers which 1 MiB pieces of a segment this process has checked
// lately, and where their internal frames are. A frame belongs to the piece in
// which it begins. The zero value is ready; methods may be called concurrently.
type Checks struct {
	mu     sync.Mutex
	pieces []piece
}

// piece is what is known of one.
type piece struct {
	at       time.Time  // when the check began; zero: never
	upTo     Cursor     // frames that begin before this were checked
	internal []Internal // those before upTo
}

// Internal is where an internal frame is.
type Internal struct {
	// Position is where it begins.
	Position int64
	// Offset is its base offset, that of the next record.
	Offset Offset
}

// Verify checks that every frame that begins in [from, to) is sound, unless that was
// done in the last two seconds. from and to must be ends of frames (or 0), and the
// frames up to the anchor final, which is not before to, must never be cut. It returns the first
// internal frame in the range, if there is one. A wrong frame in or near it is a DamageError.
func (r *Reader) Verify(checks *Checks, from, to int64, final IndexEntry, now time.Time) (first Internal, found bool, err error) {
	for n := from / pieceSize; n*pieceSize < to; n++ {
		p, err := r.checked(checks, int(n), to, final, now)
		if err != nil {
			return Internal{}, false, err
		}
		i := sort.Search(len(p.internal), func(i int) bool { return p.internal[i].Position >= from })
		if !found && i < len(p.internal) && p.internal[i].Position < to {
			first, found = p.internal[i], true
		}
	}
	return first, found, nil
}

// checked is piece n, with everything in it checked that begins before to.
func (r *Reader) checked(checks *Checks, n int, to int64, final IndexEntry, now time.Time) (piece, error) {
	begin, end := int64(n)*pieceSize, min(int64(n+1)*pieceSize, to)
	checks.mu.Lock()
	var p piece
	if n < len(checks.pieces) {
		p = checks.pieces[n]
	}
	checks.mu.Unlock()
	fresh := !p.at.IsZero() && now.Sub(p.at) < checkTTL && now.Sub(p.at) >= 0
	if fresh && p.upTo.Position >= end {
		return p, nil
	}
	if !fresh {
		first, err := r.firstFrame(begin, to)
		if err != nil {
			return piece{}, err
		}
		p = piece{at: now, upTo: first}
	}
	if err := r.check(&p, end, to); err != nil {
		return piece{}, err
	}
	if err := r.Vouch(p.upTo, final); err != nil {
		return piece{}, err
	}
	checks.put(n, p)
	return p, nil
}

// Forget has everything checked again.
func (c *Checks) Forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pieces = nil
}

// put stores a piece, unless another goroutine has checked more of it.
func (c *Checks) put(n int, p piece) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.pieces) <= n {
		c.pieces = append(c.pieces, piece{})
	}
	if old := c.pieces[n]; old.at.Equal(p.at) && old.upTo.Position > p.upTo.Position {
		return
	}
	c.pieces[n] = p
}

// firstFrame is where the first frame at or behind begin is.
func (r *Reader) firstFrame(begin, end int64) (Cursor, error) {
	if begin == 0 {
		return r.header.Start(), nil
	}
	c, _, err := r.Locate(end,
		func(e IndexEntry) bool { return e.Position <= begin },
		func(c Cursor, _ Header) bool { return c.Position >= begin })
	if err != nil && !errors.Is(err, io.EOF) {
		return Cursor{}, err
	}
	return c, nil
}

// checkBuffers spare a consumer that catches up a new buffer for each piece.
var checkBuffers = sync.Pool{New: func() any { return new([ChunkFar]byte) }}

// check goes on with the frames of a piece that begin before end.
func (r *Reader) check(p *piece, end, fileEnd int64) error {
	scanner := NewScanner(r.file, p.upTo.Position, fileEnd, ChunkFar)
	buffer := checkBuffers.Get().(*[ChunkFar]byte)
	defer checkBuffers.Put(buffer)
	scanner.buf = buffer[:0]
	// The slice may be shared with an older copy of the piece: never append in place.
	p.internal = p.internal[:len(p.internal):len(p.internal)]
	var due [2]IndexEntry
	for p.upTo.Position < end {
		h, _, err := scanner.Header()
		var frame []byte
		if err == nil {
			frame, err = scanner.Frame(h)
		}
		if err == nil && !ChecksumOK(frame) {
			err = errChecksum
		}
		if err != nil {
			return r.corruption(p.upTo.Position, err)
		}
		if h.Kind() != KindRecords {
			p.internal = append(p.internal, Internal{Position: p.upTo.Position, Offset: h.BaseOffset})
		}
		scanner.Pass(h)
		p.upTo.Step(frame, h, due[:0])
	}
	return nil
}
