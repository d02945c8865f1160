package network

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/millrace/millrace/server/internal/admission"
)

// One write that times out ruins a tls.Conn for good, whereas the writer lets writes time out to
// see whether a client makes progress. And package tls makes a system call for every 16 KiB. So TLS
// writes only to memory, and the writer sends that on the socket, as it does without TLS:
//
//	response ──► tls.Conn ──► recordConn, into a buffer ──► sendAll ──► socket

const (
	// recordBytes is the most plaintext that a record of TLS holds.
	recordBytes = 16 << 10
	// smallPiece and largePiece are how much of a response is encrypted for one write. A small
	// piece is free, like the buffer of writeSlice. A large one is charged to the connection.
	smallPiece = 32 << 10
	largePiece = 256 << 10
	// maxUnsolicited bounds what TLS may write by itself between two responses: alerts, and its
	// responses to key updates.
	maxUnsolicited = 2 << 10
)

var errUnsolicited = errors.New("the client updates its TLS keys again and again")

// piecePool keeps buffers for the plaintext or the records of a piece.
type piecePool struct {
	piece int
	kept  sync.Pool
}

// bufferBytes leaves room for the header, padding and tag of each record.
func (p *piecePool) bufferBytes() int { return p.piece + p.piece/32 + maxUnsolicited }

func (p *piecePool) get() *[]byte {
	if kept, ok := p.kept.Get().(*[]byte); ok {
		return kept
	}
	return new(make([]byte, p.bufferBytes()))
}

func (p *piecePool) put(buffer *[]byte) {
	poison(*buffer)
	p.kept.Put(buffer)
}

// recordConn is the connection under TLS. During the handshake it is the socket. After that it
// gathers what TLS writes, in order, until the writer takes it.
type recordConn struct {
	net.Conn
	heard     bool // the client has sent something; reader only
	gathering bool // set before the reader and the writer start

	mu       sync.Mutex // the reader makes TLS write too; a leaf
	gathered []byte
}

func (r *recordConn) Read(p []byte) (int, error) {
	n, err := r.Conn.Read(p)
	r.heard = r.heard || n > 0
	return n, err
}

func (r *recordConn) Write(p []byte) (int, error) {
	if !r.gathering {
		return r.Conn.Write(p)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.gathered)+len(p) > max(cap(r.gathered), maxUnsolicited) {
		return 0, errUnsolicited
	}
	r.gathered = append(r.gathered, p...)
	return len(p), nil
}

// gatherInto makes buffer hold what has been gathered and what will be, until take.
func (r *recordConn) gatherInto(buffer []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gathered = append(buffer[:0], r.gathered...)
}

// take returns the records that must be sent next.
func (r *recordConn) take() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	records := r.gathered
	r.gathered = nil
	return records
}

// sealer encrypts the responses of one connection. Only its writer uses it.
type sealer struct {
	stream *tls.Conn
	under  *recordConn
}

// farewell returns the record that ends the stream in order, or nil if there is no TLS. OpenSSL
// reports an error if it is missing.
func (s *sealer) farewell() []byte {
	if s == nil || s.stream.CloseWrite() != nil {
		return nil
	}
	return s.under.take()
}

// unsealed is the part of a response that is not encrypted yet.
type unsealed struct {
	current part
	offset  int64 // in current
	parts   []part
	left    int64
}

// advance moves on to a part that has bytes left, of which there must be one, and says how many.
func (u *unsealed) advance() int64 {
	for {
		size := int64(len(u.current.bytes))
		if u.current.slice != nil {
			size = u.current.slice.Length
		}
		if u.offset < size {
			return size - u.offset
		}
		u.current, u.parts, u.offset = u.parts[0], u.parts[1:], 0
	}
}

// writeSealed sends the responses that were held back, then r, through TLS.
func (w *responseWriter) writeSealed(r *Response) error {
	rest := unsealed{current: part{bytes: w.held}, parts: r.parts, left: int64(len(w.held)) + r.size}
	w.held = nil
	claim := w.listener.config.Memory.NewClaim(w.account, admission.ResponsePool)
	defer claim.Release()
	for rest.left > 0 {
		// The writer never waits for this memory: it holds the response's, which others may need.
		// Nor does it encrypt much for a client that may never read it.
		pool := &w.listener.smallPieces
		if large := &w.listener.largePieces; rest.left > smallPiece && w.reads && claim.TryReserve(int64(large.bufferBytes())) {
			pool = large
		}
		if err := w.sendPiece(&rest, pool); err != nil {
			return err
		}
	}
	return nil
}

// sendPiece encrypts and sends as much as fits a buffer of the pool.
func (w *responseWriter) sendPiece(rest *unsealed, pool *piecePool) error {
	buffer := pool.get()
	defer pool.put(buffer)
	w.sealer.under.gatherInto(*buffer)
	err := w.seal(rest, pool)
	records := w.sealer.under.take()
	if err != nil {
		return err
	}
	err = w.sendAll(func() (int64, error) {
		n, err := w.conn.Write(records)
		records = records[n:]
		return int64(n), err
	})
	if err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return nil
}

// seal passes one piece to TLS. It joins file ranges and short parts in a second buffer, so that
// records are full. No client can make it hold that buffer, so no budget counts it.
func (w *responseWriter) seal(rest *unsealed, pool *piecePool) error {
	buffer := pool.get()
	defer pool.put(buffer)
	joined := (*buffer)[:0]
	for room := min(rest.left, int64(pool.piece)); room > 0; {
		n := min(rest.advance(), room)
		switch from, slice := rest.offset, rest.current.slice; {
		case slice != nil:
			joined = joined[:len(joined)+int(n)]
			if _, err := slice.File.ReadAt(joined[len(joined)-int(n):], slice.Position+from); err != nil {
				return fmt.Errorf("read segment: %w", err)
			}
			w.listener.counters.copied.Add(n)
		case n < recordBytes:
			joined = append(joined, rest.current.bytes[from:from+n]...)
		default:
			if err := w.sealer.encrypt(joined, rest.current.bytes[from:from+n]); err != nil {
				return err
			}
			joined = joined[:0]
		}
		rest.offset, rest.left, room = rest.offset+n, rest.left-n, room-n
	}
	return w.sealer.encrypt(joined)
}

func (s *sealer) encrypt(plaintexts ...[]byte) error {
	for _, p := range plaintexts {
		if _, err := s.stream.Write(p); err != nil { // an empty one makes no record
			return fmt.Errorf("encrypt response: %w", err)
		}
	}
	return nil
}
