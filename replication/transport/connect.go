package transport

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"
)

// A host that is off, or behind a cable that was pulled, answers nothing. TCP asks again
// after a second, and then after two more: a node that is back would be found that much
// later, and what its groups have written meanwhile would wait for it. So a connection
// that is not answered is begun anew, beside those under way, as often as a peer that is
// there is pinged; the first that is made is taken.

const (
	// redialInterval is how often that happens.
	redialInterval = pingInterval
	// redialTimeout is how long each but the first is waited for: until TCP would ask
	// again. So there are at most ten of them, and a peer that is further away than that
	// is still reached by the first.
	redialTimeout = time.Second
)

// connected is what came of one of the connections that were begun.
type connected struct {
	net net.Conn
	err error
}

// connect makes a connection to an address before ctx ends. Hurry, which may be nil, is a
// reason to try at once: the peer was heard.
func (m *Mux) connect(ctx context.Context, address string, hurry <-chan struct{}) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends those that are still under way
	results := make(chan connected)
	m.spawn(func() { m.connectOnce(ctx, address, results) })
	again := func() {
		short, done := context.WithTimeout(ctx, redialTimeout)
		if !m.spawn(func() { defer done(); m.connectOnce(short, address, results) }) {
			done()
		}
	}
	tick := time.NewTicker(redialInterval)
	defer tick.Stop()
	last := context.DeadlineExceeded
	for {
		select {
		case r := <-results:
			if r.err == nil || !isNoResponse(r.err) {
				return r.net, r.err
			}
			last = r.err
		case <-hurry:
			again()
		case <-tick.C:
			again()
		case <-ctx.Done():
			return nil, errors.Join(ctx.Err(), last)
		}
	}
}

// connectOnce is one try; what comes of it is closed when nobody wants it any more.
func (m *Mux) connectOnce(ctx context.Context, address string, results chan<- connected) {
	nc, err := m.config.Dial(ctx, address)
	select {
	case results <- connected{nc, err}:
	case <-ctx.Done():
		if err == nil {
			nc.Close()
		}
	}
}

// isNoResponse reports whether nobody answered a dial, so that the next may be answered:
// not even with a refusal.
func isNoResponse(err error) bool {
	var timeout net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timeout) && timeout.Timeout() ||
		errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.ENETDOWN)
}
