// Package tlsdial opens TLS connections, and finishes every handshake that it has begun. A broker
// cannot tell a client that lost interest in the middle of a handshake from one that distrusts its
// certificate, so it warns of both. Clients lose interest all the time: a probe ends when another
// has its response, and Close ends the dials of requests in the background.
package tlsdial

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"
)

const (
	// abandonedLimit bounds a handshake after its caller has left. It is the broker's own limit.
	abandonedLimit = 10 * time.Second
	// closeLimit bounds how long Close waits for handshakes, as with a frozen broker.
	closeLimit = time.Second
)

// Dialer is safe for concurrent use.
type Dialer struct {
	connect    func(ctx context.Context, network, address string) (net.Conn, error)
	life       context.Context // of all handshakes
	end        context.CancelFunc
	handshakes sync.WaitGroup

	mu     sync.Mutex
	closed bool
}

// New returns a Dialer that opens its sockets with connect.
func New(connect func(ctx context.Context, network, address string) (net.Conn, error)) *Dialer {
	life, end := context.WithCancel(context.Background())
	return &Dialer{connect: connect, life: life, end: end}
}

// Dial is [tls.Dialer.DialContext]. It returns when ctx ends; the handshake then goes on, and its
// connection is closed.
func (d *Dialer) Dial(ctx context.Context, network, address string, config *tls.Config) (*tls.Conn, error) {
	socket, err := d.connect(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address) // connect has accepted it
	}
	conn, result := tls.Client(socket, config), make(chan error)
	if !d.start(func() { d.handshake(ctx, conn, result) }) {
		socket.Close()
		return nil, net.ErrClosed
	}
	select {
	case err = <-result:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	return conn, nil
}

func (d *Dialer) start(handshake func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.handshakes.Go(handshake)
	}
	return !d.closed
}

// handshake closes the connection unless it succeeds and the caller takes the result.
func (d *Dialer) handshake(caller context.Context, conn *tls.Conn, result chan<- error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(caller)) // the program's callbacks get its values
	defer cancel()
	defer context.AfterFunc(d.life, cancel)()
	defer context.AfterFunc(caller, func() {
		select {
		case <-time.After(abandonedLimit):
			cancel()
		case <-ctx.Done():
		}
	})()
	err := conn.HandshakeContext(ctx)
	select {
	case result <- err:
		if err == nil {
			return
		}
	case <-caller.Done():
	}
	conn.NetConn().Close()
}

// Close waits for the handshakes, and makes further dials fail. Connections stay open.
func (d *Dialer) Close() {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	defer d.end()
	defer time.AfterFunc(closeLimit, d.end).Stop()
	d.handshakes.Wait()
}
