// Package proxy delays and corrupts the connections between brokers, for lab soak.
package proxy

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

// retransmission is how much later bytes arrive when the first attempt was lost, which is how a TCP
// receiver sees loss.
const retransmission = 200 * time.Millisecond

// chunkBytes is how much a proxy moves at once.
const chunkBytes = 16 << 10

// dialTimeout bounds a connection to the target, and probeInterval is the pause between two tries at
// one that is down.
const dialTimeout, probeInterval = time.Second, 2 * time.Millisecond

// Impairment is what a proxy does to the bytes of a link, in both directions.
type Impairment struct {
	// Delay is how long bytes are in flight, and Jitter how much that varies.
	Delay, Jitter time.Duration
	// Loss is the percentage of chunks that arrive only on the second attempt.
	Loss int
	// Flips is how many of a million chunks have one bit flipped.
	Flips int
}

// Proxy forwards connections to a broker's address. It listens only while the broker does, because
// brokers take a refused connection, and nothing else, to mean that a process is dead.
type Proxy struct {
	address    string
	target     string
	impairment atomic.Pointer[Impairment]
	flipped    atomic.Int64

	context context.Context
	cancel  context.CancelFunc
	ends    sync.WaitGroup
}

// New listens on one address and forwards to target.
func New(listen, target string) (*Proxy, error) {
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}

	p := &Proxy{address: listener.Addr().String(), target: target}
	p.context, p.cancel = context.WithCancel(context.Background())
	p.impairment.Store(&Impairment{})

	p.ends.Go(func() {
		for listener != nil {
			p.accept(listener)
			listener = p.listenAgain()
		}
	})
	return p, nil
}

// Route makes the brokers of a cluster reach each other through their proxies, broker 1's first.
func Route(config *localcluster.Config, proxies []*Proxy) {
	var addresses []string
	for _, p := range proxies {
		addresses = append(addresses, p.address)
	}

	config.Join = func(int) []string { return addresses }
	config.NodeArgs = func(n int) []string { return []string{"--rpc-advertise", addresses[n-1]} }
}

// Set replaces the impairment, also of open connections.
func (p *Proxy) Set(w Impairment) { p.impairment.Store(&w) }

// Flipped returns how many bits were flipped so far.
func (p *Proxy) Flipped() int64 { return p.flipped.Load() }

// Close ends all connections and waits until nothing is left.
func (p *Proxy) Close() {
	p.cancel()
	p.ends.Wait()
}

// accept serves connections until the target refuses one, or the proxy is closed.
func (p *Proxy) accept(listener net.Listener) {
	defer listener.Close()
	stop := context.AfterFunc(p.context, func() { listener.Close() })
	defer stop()

	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		p.ends.Go(func() { p.pass(client, listener) })
	}
}

// listenAgain listens as soon as the target does. It returns nil once the proxy is closed.
func (p *Proxy) listenAgain() net.Listener {
	for timeutil.Sleep(p.context, probeInterval) {
		if p.targetRefuses() {
			continue
		}

		listener, err := net.Listen("tcp", p.address)
		if err == nil {
			return listener
		}
	}
	return nil
}

// targetRefuses tries a connection to the target.
func (p *Proxy) targetRefuses() bool {
	probe, err := net.DialTimeout("tcp", p.target, dialTimeout)
	if err != nil {
		return isRefusal(err)
	}

	probe.Close()
	return false
}

// isRefusal reports whether a dial has failed at once, unlike one to a broker that is only slow.
func isRefusal(err error) bool { return !os.IsTimeout(err) }

// pass connects both sides until one of them or the proxy closes. If the broker is dead, it closes the
// listener before the client's connection, so that the client's next dial is refused.
func (p *Proxy) pass(client net.Conn, listener net.Listener) {
	defer client.Close()

	broker, err := net.DialTimeout("tcp", p.target, dialTimeout)
	if err != nil {
		if isRefusal(err) {
			listener.Close()
		}
		return
	}

	closeBoth := func() {
		client.Close()
		broker.Close()
	}
	stop := context.AfterFunc(p.context, closeBoth)
	defer stop()

	var requests sync.WaitGroup
	requests.Go(func() {
		p.copy(broker, client)
		broker.Close()
	})
	p.copy(client, broker)

	if p.context.Err() == nil && p.targetRefuses() {
		listener.Close()
	}
	closeBoth()
	requests.Wait()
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
				// The other direction finds the connection broken too, and ends this one.
				for range cable {
				}
				return
			}
		}
	})

	buf := make([]byte, chunkBytes)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			cable <- chunk{bytes: p.corrupt(slices.Clone(buf[:n])), due: time.Now().Add(p.transitTime())}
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
