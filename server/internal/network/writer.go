package network

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/admission"
)

const (
	// sendfileMin is the shortest file range that is sent by sendfile. A shorter one is cheaper to
	// copy.
	sendfileMin = 32 << 10
	// writeStall is how long a client may take to accept the next admission.StallBytes of a
	// response before it counts as gone.
	writeStall = 30 * time.Second
	// writePiece is how many bytes are written at a time.
	writePiece = 1 << 20
	// untrustedUnsent bounds the unsent bytes in the socket of a client that is not known to read.
	// The system would buffer megabytes for each, and slow all of TCP down when that is too much.
	untrustedUnsent = 16 << 10
)

// errSlowReader reports a response of which the client did not accept a piece within writeStall.
var errSlowReader = errors.New("the client does not read its answers")

// sendfiler sends ranges of files over a connection without copying them through the process.
type sendfiler interface {
	// sendfile sends n bytes of the file from position on, or returns an error with the number that
	// it did send. It obeys the connection's write deadline.
	sendfile(file uintptr, position, n int64) (int64, error)
}

// responseWriter writes responses to one connection. Only that connection's writer goroutine uses
// it.
type responseWriter struct {
	listener *Listener
	conn     net.Conn
	raw      sendfiler // nil if the connection cannot take files
	sealer   *sealer   // nil without TLS
	account  *admission.Account
	held     []byte // small responses that go out with the next; see Response.More
	reads    bool   // the client is known to read
}

func newResponseWriter(l *Listener, conn net.Conn, a *admission.Account) *responseWriter {
	limitUnsent(conn, untrustedUnsent)
	return &responseWriter{listener: l, conn: conn, raw: newSendfiler(conn, l.group.sendfileSlots), account: a}
}

// write sends a whole response, or holds a small one back if the next is ready.
func (w *responseWriter) write(r *Response) error {
	if r.More && int64(len(w.held))+r.size <= admission.Allowance {
		w.held = append(w.held, r.parts[0].bytes...)
		return nil
	}
	if w.sealer != nil {
		return w.writeSealed(r)
	}
	var buffers net.Buffers
	if w.held != nil {
		buffers, w.held = append(buffers, w.held), nil
	}
	flush := func() error {
		if len(buffers) == 0 {
			return nil
		}
		err := w.writeBuffers(buffers)
		buffers = nil
		return err
	}
	for _, p := range r.parts {
		if p.slice == nil {
			buffers = append(buffers, p.bytes)
			continue
		}
		if err := flush(); err != nil {
			return err
		}
		if err := w.writeSlice(p.slice); err != nil {
			return err
		}
	}
	return flush()
}

// writeBuffers writes memory in pieces, each under its own deadline.
func (w *responseWriter) writeBuffers(buffers net.Buffers) error {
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
		if err := w.sendAll(func() (int64, error) { return piece.WriteTo(w.conn) }); err != nil {
			return fmt.Errorf("write answer: %w", err)
		}
	}
	return nil
}

// writeSlice sends a range of a segment file.
func (w *responseWriter) writeSlice(slice *log.Slice) error {
	position, left := slice.Position, slice.Length
	file, ok := descriptor(slice.File)
	if ok && w.raw != nil && left >= sendfileMin {
		for left > 0 {
			end := position + min(left, writePiece)
			err := w.sendAll(func() (int64, error) {
				n, err := w.raw.sendfile(file, position, end-position)
				position, left = position+n, left-n
				w.listener.counters.sendfile.Add(n)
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
		if err := w.writeBuffers(net.Buffers{buf[:n]}); err != nil {
			return err
		}
		position, left = position+n, left-n
		w.listener.counters.copied.Add(n)
	}
	return nil
}

// descriptor returns the system's descriptor of a segment file. A test's file system has none.
func descriptor(f vfs.File) (uintptr, bool) {
	d, ok := f.(vfs.Descriptor)
	if !ok {
		return 0, false
	}
	return d.Fd(), true
}

// sendAll calls send, which must resume where it stopped, until it is done. A client that makes no
// progress is closed before writeStall if others wait for its memory or the connection is draining.
func (w *responseWriter) sendAll(send func() (int64, error)) error {
	var progress admission.StallTracker
	for progress.Stalled() < writeStall {
		if err := w.conn.SetWriteDeadline(time.Now().Add(admission.StallCheck)); err != nil {
			return fmt.Errorf("set write deadline: %w", err)
		}
		n, err := send()
		progress.Observe(n)
		if w.account.AddWritten(n) {
			limitUnsent(w.conn, 0)
			w.reads = true
		}
		switch {
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return err
		case n >= admission.StallBytes:
		case w.account.Draining():
			return w.discard(errSlowReader)
		case w.listener.config.Memory.ShouldEvict(w.account):
			return w.discard(admission.ErrStalled)
		}
	}
	return w.discard(errSlowReader)
}

// discard returns why, and tells the system to drop the unsent bytes when the connection is closed.
// It would otherwise try to deliver them for minutes.
func (w *responseWriter) discard(why error) error {
	if tcp, ok := w.conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails if it is closed already
	}
	return why
}
