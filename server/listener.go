package server

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/time/rate"
)

const (
	// acceptBackoffMin and acceptBackoffMax bound the pause after an accept that
	// failed for lack of descriptors or memory; connections wait in the system's
	// queue meanwhile.
	acceptBackoffMin = 5 * time.Millisecond
	acceptBackoffMax = time.Second
	// acceptBurst is how many connections are accepted at once after a quiet time.
	acceptBurst = 32
)

// listener accepts client connections and owns them.
type listener struct {
	node   *node
	net    net.Listener
	logger *slog.Logger
	// files is fileLimit. It is asked again and again: prlimit changes it while a process runs.
	files    func() int64
	arrivals *rate.Limiter // see pace

	mu struct {
		sync.Mutex
		conns    map[*conn]struct{}
		hosts    map[string]int // connections by remote host
		stopping bool
	}
	wg   sync.WaitGroup // the accept loop and every connection
	stop chan struct{}
}

func newListener(n *node, l net.Listener) *listener {
	ln := &listener{node: n, net: l, logger: n.logger, files: fileLimit, stop: make(chan struct{})}
	ln.arrivals = rate.NewLimiter(0, acceptBurst)
	ln.mu.conns = map[*conn]struct{}{}
	ln.mu.hosts = map[string]int{}
	return ln
}

// start begins to accept.
func (l *listener) start() error {
	if o, ok := l.net.(opener); ok {
		if err := o.Open(); err != nil && !errors.Is(err, net.ErrClosed) { // which a stop has done
			return err
		}
	}
	l.wg.Add(1)
	go func() {
		defer l.wg.Done()
		l.accept()
	}()
	return nil
}

// accept is the accept loop. It ends with the listener.
func (l *listener) accept() {
	backoff := acceptBackoffMin
	for {
		c, err := l.next()
		if err == nil {
			backoff = acceptBackoffMin
			if l.take(c) { // else an address that is refused could use up everybody's rate
				l.pace()
			}
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
		message := "accept a client connection"
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
			message = "file descriptors are running out: new clients wait; raise the limit (ulimit -n, LimitNOFILE)"
		}
		l.node.complaints.warn(l.logger, message, "err", err, "connections", l.connections(), "again_in", backoff)
		select {
		case <-time.After(backoff):
		case <-l.stop:
			return
		}
		backoff = min(2*backoff, acceptBackoffMax)
	}
}

// pace waits until the next connection may be accepted (KIP-612). Thousands that are set up at
// once, each with its first request, would stand in line for the processors with the clients that
// are at work. The price is that a good newcomer waits behind them in the system's queue.
func (l *listener) pace() {
	l.arrivals.SetLimit(rate.Limit(l.node.current().CreationRate))
	if wait := l.arrivals.Reserve().Delay(); wait > 0 {
		select {
		case <-time.After(wait):
		case <-l.stop:
		}
	}
}

// next accepts a connection, but not with a descriptor that is meant for storage.
func (l *listener) next() (net.Conn, error) {
	if limit := l.files(); l.connections() >= openConnections(limit) {
		return nil, fmt.Errorf("%w: clients have their share of %d", syscall.EMFILE, limit)
	}
	return l.net.Accept()
}

// take serves a connection, or closes it if there are too many.
func (l *listener) take(c net.Conn) (served bool) {
	host, _, err := net.SplitHostPort(c.RemoteAddr().String())
	if err != nil {
		host = c.RemoteAddr().String()
	}
	cn := newConn(l.node, c)
	l.mu.Lock()
	key, limit := l.node.current().ConnectionLimit(host, len(l.mu.conns), l.mu.hosts[host])
	refuse := l.mu.stopping || key != ""
	if !refuse {
		l.mu.conns[cn] = struct{}{}
		l.mu.hosts[host]++
		l.wg.Add(1)
	}
	l.mu.Unlock()
	if key != "" {
		l.node.meters.refused.Add(1)
		l.node.complaints.warn(cn.logger, "refused a client connection: there are too many", "config", key, "limit", limit)
	}
	if refuse {
		cn.cancel(errDraining)
		c.Close()
		return false
	}
	go func() {
		defer l.wg.Done()
		cn.serve()
		l.forget(cn, host)
	}()
	return true
}

func (l *listener) forget(c *conn, host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.conns, c)
	if l.mu.hosts[host]--; l.mu.hosts[host] == 0 {
		delete(l.mu.hosts, host)
	}
}

// connections is how many there are.
func (l *listener) connections() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.conns)
}

// stopAccepting closes the listening socket; connections stay.
func (l *listener) stopAccepting() {
	l.mu.Lock()
	first := !l.mu.stopping
	l.mu.stopping = true
	l.mu.Unlock()
	if first {
		close(l.stop)
		l.net.Close()
	}
}

// drain lets every connection answer what it has read, for at most grace, and
// ends it.
func (l *listener) drain(grace time.Duration) {
	l.stopAccepting()
	l.mu.Lock()
	for c := range l.mu.conns {
		c.drain()
	}
	l.mu.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.wg.Wait()
	}()
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-done:
		return
	case <-timer.C:
	}
	l.kill()
	<-done
}

// kill ends every connection at once, in the middle of whatever it does.
func (l *listener) kill() {
	l.stopAccepting()
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.mu.conns {
		c.cancel(errDraining)
		c.net.Close()
	}
}
