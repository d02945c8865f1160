package stress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

// crowd is the connections of misbehaving clients.
type crowd struct {
	conns   []net.Conn
	sockets []*net.TCPConn // below any TLS
}

// arrive opens n connections as fast as it can, and sends the behavior's bytes on each.
func (c *crowd) arrive(ctx context.Context, address string, n int, h behavior, user localcluster.Login) error {
	for range n {
		if err := c.add(ctx, address, h, user); err != nil {
			return fmt.Errorf("after %d connections: %w", len(c.conns), err)
		}
	}
	return nil
}

func (c *crowd) add(ctx context.Context, address string, h behavior, user localcluster.Login) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	conn, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	socket := conn.(*net.TCPConn)
	c.sockets = append(c.sockets, socket)
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	switch h.reaches {
	case encrypted:
		conn = user.Encrypt(conn, address)
	case loggedIn:
		if conn, err = user.Over(ctx, conn, address); err != nil {
			return err
		}
	}
	c.conns = append(c.conns, conn)
	_, err = conn.Write(h.sends)
	return err
}

// accepted waits until a broker has emptied its accept queue, which a response on a later
// connection proves.
func accepted(ctx context.Context, address string, user localcluster.Login) error {
	conn, err := user.Dial(ctx, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	err = conn.SetDeadline(time.Now().Add(time.Minute))
	_, unsent := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
	_, unanswered := conn.Read(make([]byte, 1))
	return errors.Join(err, unsent, unanswered)
}

// stay waits for d. Meanwhile each connection sends the bytes, if any, once a second.
func (c *crowd) stay(ctx context.Context, d time.Duration, repeats []byte) {
	if repeats == nil {
		timeutil.Sleep(ctx, d)
		return
	}
	for began, sent := time.Now(), 0; time.Since(began) < d && timeutil.Sleep(ctx, time.Millisecond); {
		for due := int(time.Since(began).Seconds() * float64(len(c.conns))); sent < due; sent++ {
			_, _ = c.conns[sent%len(c.conns)].Write(repeats) // the broker may have closed it
		}
	}
}

// open counts the connections that the broker has not closed.
func (c *crowd) open() (n int) {
	// A read after the deadline would not see the end, so all read at once.
	deadline, ends := time.Now().Add(time.Second), make(chan error)
	for _, socket := range c.sockets {
		go func() {
			_ = socket.SetReadDeadline(deadline)
			_, err := io.Copy(io.Discard, socket)
			ends <- err
		}()
	}
	for range c.sockets {
		if errors.Is(<-ends, os.ErrDeadlineExceeded) {
			n++
		}
	}
	return n
}

// leave resets all connections, so that their ports are free at once.
func (c *crowd) leave() {
	for _, socket := range c.sockets {
		_ = socket.SetLinger(0)
		socket.Close()
	}
}
