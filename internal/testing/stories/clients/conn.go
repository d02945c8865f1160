package clients

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Conn is one connection to one broker, with one request at a time. It retries nothing.
type Conn struct {
	conn      net.Conn
	formatter *kmsg.RequestFormatter
	sent      int32
}

// Connect opens a connection, whose requests carry a client id.
func Connect(ctx context.Context, dial Dial, address, clientID string) (*Conn, error) {
	conn, err := dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &Conn{conn: conn, formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))}, nil
}

// Close closes the connection.
func (c *Conn) Close() { _ = c.conn.Close() }

// Request sends a request in the version that it has, and reads the response. After an error the
// connection is of no more use.
func (c *Conn) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	stop := context.AfterFunc(ctx, c.Close)
	defer stop()

	c.sent++
	_, err := c.conn.Write(c.formatter.AppendRequest(nil, request, c.sent))
	if err != nil {
		return nil, err
	}

	frame, err := c.readFrame()
	if err != nil {
		return nil, err
	}

	// The header is the correlation id. A flexible one ends with a count of tags, which is zero, but
	// that of ApiVersions is never flexible.
	headerBytes := 4
	if request.IsFlexible() && request.Key() != kmsg.ApiVersions.Int16() {
		headerBytes++
	}
	if len(frame) < headerBytes {
		return nil, fmt.Errorf("a response has only %d bytes", len(frame))
	}

	response := request.ResponseKind()
	return response, response.ReadFrom(frame[headerBytes:])
}

func (c *Conn) readFrame() ([]byte, error) {
	var size [4]byte
	_, err := io.ReadFull(c.conn, size[:])
	if err != nil {
		return nil, err
	}

	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err = io.ReadFull(c.conn, frame)
	return frame, err
}

// IsClosed reports whether the broker has closed the connection while no request was in flight.
func (c *Conn) IsClosed() bool {
	const glance = time.Microsecond

	_ = c.conn.SetReadDeadline(time.Now().Add(glance))
	_, err := c.conn.Read(make([]byte, 1))
	_ = c.conn.SetReadDeadline(time.Time{})

	timeout, canTimeOut := err.(interface{ Timeout() bool })
	return !canTimeOut || !timeout.Timeout()
}
