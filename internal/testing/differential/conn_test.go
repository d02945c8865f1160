//go:build differential

package differential

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// patience bounds every wait. It decides no comparison: a wait that takes as long is an error.
const patience = 60 * time.Second

// errClosed says that the broker closed the connection in place of a response.
var errClosed = errors.New("the broker closed the connection")

// conn is a connection to one broker with at most one request in flight. It is dialled when
// needed, also after the broker closed it.
type conn struct {
	address     string
	account     *account // as which it logs in after dialling; may be nil
	socket      net.Conn
	correlation int32
}

func (c *conn) close() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}

func (c *conn) call(req kmsg.Request) (kmsg.Response, error) {
	if err := c.write(req); err != nil {
		return nil, err
	}
	return c.read(req)
}

// unanswered reports whether a request gets no response by design.
func unanswered(req kmsg.Request) bool {
	produce, ok := req.(*kmsg.ProduceRequest)
	return ok && produce.Acks == 0
}

// write sends a request. One that gets no response is followed by ApiVersions, whose response
// shows that the connection stayed open.
func (c *conn) write(req kmsg.Request) (err error) {
	if c.socket == nil {
		if c.socket, err = net.DialTimeout("tcp", c.address, patience); err != nil {
			return err
		}
		if err := c.logIn(); err != nil {
			c.close()
			return err
		}
	}
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("differential"))
	c.correlation++
	frame := formatter.AppendRequest(nil, req, c.correlation)
	if unanswered(req) {
		c.correlation++
		frame = append(frame, formatter.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), c.correlation)...)
	}
	if err := c.socket.SetWriteDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	if _, err := c.socket.Write(frame); errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return nil // read notices a connection that the broker closed
}

// read reads the response to the request that was written last.
func (c *conn) read(req kmsg.Request) (kmsg.Response, error) {
	frame, err := c.readFrame()
	if err != nil {
		c.close()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, fmt.Errorf("no response within %v", patience)
		}
		return nil, errClosed
	}
	if len(frame) < 5 || int32(binary.BigEndian.Uint32(frame)) != c.correlation {
		return nil, fmt.Errorf("a response that is not for request %d: %.20x", c.correlation, frame)
	}
	resp, body := req.ResponseKind(), frame[4:]
	switch {
	case unanswered(req):
		return resp, nil
	case req.Key() == kmsg.ApiVersions.Int16():
		if body[0] == 0 && len(body) > 1 && body[1] == 35 { // UNSUPPORTED_VERSION comes in version 0
			resp.SetVersion(0)
		}
	case resp.IsFlexible():
		body = body[1:] // the header has no tagged fields
	}
	if err := resp.ReadFrom(body); err != nil {
		return nil, fmt.Errorf("decode the response: %w", err)
	}
	return resp, nil
}

func (c *conn) readFrame() ([]byte, error) {
	if err := c.socket.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(c.socket, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(c.socket, frame)
	return frame, err
}

// poll calls done until it reports true or fails.
func poll(what string, done func() (bool, error)) error {
	deadline := time.Now().Add(patience)
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("waited %v for %s", patience, what)
		}
		time.Sleep(pause)
	}
}
