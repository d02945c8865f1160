//go:build linux

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
)

// retransmission is how much later bytes arrive when the first attempt was lost, which is how a TCP
// receiver sees loss.
const retransmission = 200 * time.Millisecond

// chunkBytes is how much a proxy moves at once.
const chunkBytes = 16 << 10

// impairment is what a proxy does to the bytes of a link, in both directions.
type impairment struct {
	// delay is how long bytes are in flight, and jitter how much that varies.
	delay, jitter time.Duration
	// loss is the percentage of chunks that arrive only on the second attempt.
	loss int
	// flips is how many of a million chunks have one bit flipped.
	flips int
}

// proxy forwards connections to a broker's address.
type proxy struct {
	listener   net.Listener
	target     string
	impairment atomic.Pointer[impairment]
	flipped    atomic.Int64

	context context.Context
	cancel  context.CancelFunc
	ends    sync.WaitGroup
}

// proxyPort is the port of the first broker's proxy. It is below the ports that Linux gives to
// outgoing connections, such as the load's, since one of those would keep the proxy from listening.
const proxyPort = 23145

// newProxy listens on one address and forwards to target.
func newProxy(listen, target string) (*proxy, error) {
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	p := &proxy{listener: l, target: target}
	p.context, p.cancel = context.WithCancel(context.Background())
	p.impairment.Store(&impairment{})
	p.ends.Go(p.accept)
	return p, nil
}

func (p *proxy) set(w impairment) { p.impairment.Store(&w) }

// close ends all connections and waits until nothing is left.
func (p *proxy) close() {
	p.cancel()
	p.listener.Close()
	p.ends.Wait()
}

func (p *proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.ends.Go(func() { p.pass(client) })
	}
}

// pass connects both sides until one of them or the proxy closes. If the target refuses the
// connection, the client gets a reset, so that a dead broker looks dead.
func (p *proxy) pass(client net.Conn) {
	defer client.Close()
	broker, err := net.DialTimeout("tcp", p.target, time.Second)
	if err != nil {
		client.(*net.TCPConn).SetLinger(0)
		return
	}
	defer broker.Close()
	stop := context.AfterFunc(p.context, func() { client.Close(); broker.Close() })
	defer stop()
	var both sync.WaitGroup
	both.Go(func() { p.copy(broker, client); broker.Close(); client.Close() })
	both.Go(func() { p.copy(client, broker); broker.Close(); client.Close() })
	both.Wait()
}

// chunk is bytes in flight.
type chunk struct {
	bytes []byte
	due   time.Time
}

// copy forwards bytes in order, each chunk when it is due. The queue models the cable: a chunk in
// flight does not delay the sending of the next.
func (p *proxy) copy(to, from net.Conn) {
	cable := make(chan chunk, 1024)
	var sending sync.WaitGroup
	sending.Go(func() {
		for parcel := range cable {
			if wait := time.Until(parcel.due); wait > 0 {
				timeutil.Sleep(p.context, wait)
			}
			if _, err := to.Write(parcel.bytes); err != nil {
				from.Close()
				for range cable {
				}
				return
			}
		}
	})
	for {
		buf := make([]byte, chunkBytes)
		n, err := from.Read(buf)
		if n > 0 {
			cable <- chunk{bytes: p.corrupt(buf[:n]), due: time.Now().Add(p.transitTime())}
		}
		if err != nil {
			break
		}
	}
	close(cable)
	sending.Wait()
}

func (p *proxy) transitTime() time.Duration {
	w := p.impairment.Load()
	d := w.delay
	if w.jitter > 0 {
		d += rand.N(2*w.jitter) - w.jitter
	}
	if rand.IntN(100) < w.loss {
		d += retransmission
	}
	return d
}

func (p *proxy) corrupt(b []byte) []byte {
	if w := p.impairment.Load(); w.flips > 0 && rand.IntN(1_000_000) < w.flips {
		b[rand.IntN(len(b))] ^= 1 << rand.IntN(8)
		p.flipped.Add(1)
	}
	return b
}
