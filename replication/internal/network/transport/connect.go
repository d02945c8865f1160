package transport

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/rules/oserr"
	"github.com/millrace/millrace/replication/internal/base/timing"
)

// A host that is powered off or unplugged does not respond at all. TCP retries after one second,
// and again after two more, so a node that comes back would be found that much later, and its
// groups' new writes would wait. So an unanswered dial is repeated at the ping interval, in
// parallel with those in flight, and the first connection that succeeds is used.

const (
	// redialInterval is the time between parallel dials.
	redialInterval = timing.Ping
	// redialTimeout bounds each dial but the first, at the time when TCP would retry. So at most
	// ten are in flight, and the first dial still reaches a peer with a longer round trip.
	redialTimeout = time.Second
)

// connected is the result of one dial.
type connected struct {
	net net.Conn
	err error
}

// connect dials an address until ctx ends. A signal on hurry, which may be nil, means that the peer
// was heard from, and starts another dial at once.
func (m *Mux) connect(ctx context.Context, address string, hurry <-chan struct{}) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends those that are still in flight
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

// connectOnce dials once, and closes the connection if it is no longer wanted.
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

// isNoResponse reports whether a dial got no response at all, not even a refusal, so that the next
// may succeed.
func isNoResponse(err error) bool {
	var timeout net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timeout) && timeout.Timeout() ||
		oserr.Is(err, syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.ENETDOWN)
}
