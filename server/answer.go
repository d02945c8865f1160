package server

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	// sendfileMin is the shortest file range that is sent by sendfile; a shorter
	// one is cheaper to copy.
	sendfileMin = 32 << 10
	// writeStall is how long a client may take to accept the next stallBytes of an
	// answer before it counts as gone.
	writeStall = 30 * time.Second
	// writePiece is how much is written at a time.
	writePiece = 1 << 20
	// trialUnsent bounds what waits in the socket of a client that is not known to read. The
	// system would take megabytes for each, and slow all of TCP down when that is too much.
	trialUnsent = 16 << 10
)

// errSlowReader is an answer of which a piece was not accepted within writeStall.
var errSlowReader = errors.New("the client does not read its answers")

// answer is a response on its way out: pieces of memory and ranges of segment
// files, in order. The first four bytes are the length of the rest.
type answer struct {
	parts []part
	size  int64
	code  int16 // the first error code in it, for metrics
	// release gives back what the answer holds (pinned files, memory). Called
	// once, after the answer was written or given up; may be nil.
	release func()
	// followed: the next answer is ready, and this one may go in the same write.
	followed bool
}

// part is a piece of an answer: bytes, or a slice of a log.
type part struct {
	bytes []byte
	slice *log.Slice
}

// addBytes appends memory.
func (a *answer) addBytes(b []byte) {
	a.parts = append(a.parts, part{bytes: b})
	a.size += int64(len(b))
}

// addSlice appends the records of a log's slice.
func (a *answer) addSlice(s *log.Slice) {
	if s.File == nil {
		a.addBytes(s.Bytes)
		return
	}
	a.parts = append(a.parts, part{slice: s})
	a.size += s.Length
}

// close releases what the answer holds.
func (a *answer) close() {
	if a != nil && a.release != nil {
		a.release()
	}
}

// encode makes the answer of an ordinary response.
func encode(h header, response kmsg.Response) *answer {
	response.SetVersion(h.version)
	if h.key == keyAPIVersions && response.GetVersion() > apiVersionsMax {
		response.SetVersion(0)
	}
	b := appendAnswerHeader(make([]byte, 0, 256), h.correlation, response.IsFlexible() && h.key != keyAPIVersions)
	b = response.AppendTo(b)
	setAnswerLength(b, int64(len(b)))
	a := &answer{code: firstCode(response)}
	a.addBytes(b)
	return a
}

// sink writes answers to one connection.
type sink struct {
	conn    net.Conn
	raw     sendfiler // nil where the connection cannot take files (TLS, pipes)
	node    *node     // counts what is sent how
	account *account
	held    []byte // answers that go with the next
}

// newSink makes the sink of a new connection.
func newSink(conn net.Conn, n *node, a *account) *sink {
	limitUnsent(conn, trialUnsent)
	return &sink{conn: conn, raw: newSendfiler(conn, n.sendSlots), node: n, account: a}
}

// write sends the whole answer.
func (s *sink) write(a *answer) error {
	if a.followed && int64(len(s.held))+a.size <= allowance {
		s.held = append(s.held, a.parts[0].bytes...) // an encoded response has no other
		return nil
	}
	var buffers net.Buffers
	if s.held != nil {
		buffers, s.held = append(buffers, s.held), nil
	}
	flush := func() error {
		if len(buffers) == 0 {
			return nil
		}
		err := s.buffers(buffers)
		buffers = nil
		return err
	}
	for _, p := range a.parts {
		if p.slice == nil {
			buffers = append(buffers, p.bytes)
			continue
		}
		if err := flush(); err != nil {
			return err
		}
		if err := s.slice(p.slice); err != nil {
			return err
		}
	}
	return flush()
}

// buffers writes memory in pieces, each under its own deadline.
func (s *sink) buffers(buffers net.Buffers) error {
	for len(buffers) > 0 {
		var piece net.Buffers
		for room := writePiece; len(buffers) > 0 && room > 0; {
			b := buffers[0]
			n := min(len(b), room)
			piece = append(piece, b[:n])
			room -= n
			if buffers[0] = b[n:]; n == len(b) {
				buffers = buffers[1:]
			}
		}
		if err := s.piece(func() (int64, error) { return piece.WriteTo(s.conn) }); err != nil {
			return fmt.Errorf("write answer: %w", err)
		}
	}
	return nil
}

// slice sends a range of a segment file.
func (s *sink) slice(slice *log.Slice) error {
	position, left := slice.Position, slice.Length
	file, ok := descriptor(slice.File)
	if ok && s.raw != nil && left >= sendfileMin {
		for left > 0 {
			end := position + min(left, writePiece)
			err := s.piece(func() (int64, error) {
				n, err := s.raw.sendfile(file, position, end-position)
				position, left = position+n, left-n
				s.node.files.Add(n)
				return n, err
			})
			if err != nil {
				return fmt.Errorf("send segment: %w", err)
			}
		}
		return nil
	}
	buf := make([]byte, min(left, sendfileMin)) // small, since no budget counts it
	for left > 0 {
		n := min(left, int64(len(buf)))
		if _, err := slice.File.ReadAt(buf[:n], position); err != nil {
			return fmt.Errorf("read segment: %w", err)
		}
		if err := s.buffers(net.Buffers{buf[:n]}); err != nil {
			return err
		}
		position, left = position+n, left-n
		s.node.copied.Add(n)
	}
	return nil
}

// descriptor is the system's descriptor of a segment file; a test's file system
// has none.
func descriptor(f vfs.File) (uintptr, bool) {
	d, ok := f.(vfs.Descriptor)
	if !ok {
		return 0, false
	}
	return d.Fd(), true
}

// piece calls send, which goes on where it stopped, until it is done. A client that makes
// no progress gives way to those who wait for its memory, and to a stop of the broker.
func (s *sink) piece(send func() (int64, error)) error {
	for slow := (lull{}); slow.lasted < writeStall; {
		if err := s.conn.SetWriteDeadline(time.Now().Add(stallCheck)); err != nil {
			return fmt.Errorf("set write deadline: %w", err)
		}
		n, err := send()
		slow.note(n)
		if all := s.account.written.Add(n); all > unreadBytes && all-n <= unreadBytes {
			limitUnsent(s.conn, 0)
		}
		switch {
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return err
		case n >= stallBytes:
		case s.account.draining.Load():
			return s.discard(errSlowReader)
		case s.node.memory.ousts(s.account, nil):
			return s.discard(errStalled)
		}
	}
	return s.discard(errSlowReader)
}

// discard returns why, and lets the system drop what is unsent when the connection is closed;
// it would try for minutes.
func (s *sink) discard(why error) error {
	if tcp, ok := s.conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails if it is closed already
	}
	return why
}
