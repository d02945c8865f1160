// Package proxy delays and corrupts the connections between brokers, for lab chaos and lab soak.
package proxy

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

// Impairment is what a proxy does to the bytes of a link, in both directions.
type Impairment struct {
	// Delay is how long bytes are in flight, and Jitter how much that varies.
	Delay, Jitter time.Duration
	// Loss is the percentage of chunks that arrive only on the second attempt.
	Loss int
	// Flips is how many of a million chunks have one bit flipped.
	Flips int
}

// Proxy forwards connections to a broker's address.
type Proxy struct {
	listener   net.Listener
	target     string
	impairment atomic.Pointer[Impairment]
	flipped    atomic.Int64

	context context.Context
	cancel  context.CancelFunc
	ends    sync.WaitGroup
}

// New listens on one address and forwards to target.
func New(listen, target string) (*Proxy, error) {
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	p := &Proxy{listener: l, target: target}
	p.context, p.cancel = context.WithCancel(context.Background())
	p.impairment.Store(&Impairment{})
	p.ends.Go(p.accept)
	return p, nil
}

// Set replaces the impairment, also of open connections.
func (p *Proxy) Set(w Impairment) { p.impairment.Store(&w) }

// Flipped returns how many bits were flipped so far.
func (p *Proxy) Flipped() int64 { return p.flipped.Load() }

// Close ends all connections and waits until nothing is left.
func (p *Proxy) Close() {
	p.cancel()
	p.listener.Close()
	p.ends.Wait()
}

func (p *Proxy) accept() {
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
func (p *Proxy) pass(client net.Conn) {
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
func (p *Proxy) copy(to, from net.Conn) {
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

func (p *Proxy) transitTime() time.Duration {
	w := p.impairment.Load()
	d := w.Delay
	if w.Jitter > 0 {
		d += rand.N(2*w.Jitter) - w.Jitter
	}
	if rand.IntN(100) < w.Loss {
		d += retransmission
	}
	return d
}

func (p *Proxy) corrupt(b []byte) []byte {
	if w := p.impairment.Load(); w.Flips > 0 && rand.IntN(1_000_000) < w.Flips {
		b[rand.IntN(len(b))] ^= 1 << rand.IntN(8)
		p.flipped.Add(1)
	}
	return b
}
