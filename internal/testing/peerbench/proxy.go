package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A connection holds up to maxChunks reads of up to chunkBytes in each direction. That is far more
// than brokers have in flight, so the delay does not limit their rate.
const (
	chunkBytes = 128 << 10
	maxChunks  = 16 << 10
)

var chunkBuffers = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

// A chunk is the bytes of one read, on their way.
type chunk struct {
	buffer *[chunkBytes]byte
	length int
	due    time.Time
}

// A proxy delays the connections between brokers. Each broker advertises a port of the proxy to the
// others. It needs no privileges and no netem in the kernel, and it ends with this process.
type proxy struct {
	network   network
	listeners []net.Listener // by broker, from 0
	started   time.Time
	stop      context.CancelFunc
	running   sync.WaitGroup

	carried  [brokers]atomic.Int64 // bytes that each broker has sent or received
	chunks   atomic.Int64
	lateness atomic.Int64 // nanoseconds, of all chunks together
	failure  atomic.Pointer[error]
}

// A callerFinder returns the number of the broker that has opened a connection.
type callerFinder func(accepted net.Conn) (int, error)

// startProxy listens on a free port for each of the brokers' addresses. The caller calls close.
func startProxy(n network, targets []string, findCaller callerFinder) (*proxy, error) {
	ctx, stop := context.WithCancel(context.Background())
	p := &proxy{network: n, started: time.Now(), stop: stop}

	for i, target := range targets {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			p.close()
			return nil, err
		}
		p.listeners = append(p.listeners, listener)
		p.running.Go(func() { p.accept(ctx, listener, i+1, target, findCaller) })
	}
	return p, nil
}

// addr returns the address that a broker advertises to the others.
func (p *proxy) addr(broker int) string { return p.listeners[broker-1].Addr().String() }

// close ends all connections and waits for their goroutines.
func (p *proxy) close() {
	p.stop()
	for _, listener := range p.listeners {
		listener.Close()
	}
	p.running.Wait()
}

// fail keeps the first reason why figures taken through the proxy would be wrong.
func (p *proxy) fail(err error) { p.failure.CompareAndSwap(nil, &err) }

func (p *proxy) err() error {
	failure := p.failure.Load()
	if failure == nil {
		return nil
	}
	return *failure
}

// accept serves the connections to one broker until the listener is closed.
func (p *proxy) accept(ctx context.Context, listener net.Listener, callee int, target string, findCaller callerFinder) {
	for {
		accepted, err := listener.Accept()
		if err != nil {
			p.fail(fmt.Errorf("the delay's port for broker %d: %w", callee, err))
			return
		}

		p.running.Go(func() {
			defer accepted.Close()

			caller, err := findCaller(accepted)
			if errors.Is(err, errCallerGone) {
				return
			}
			if err != nil {
				p.fail(fmt.Errorf("the delay's port for broker %d: %w", callee, err))
				return
			}
			p.connect(ctx, accepted, caller, callee, target)
		})
	}
}

// connect carries one connection in both directions, until both have ended.
func (p *proxy) connect(ctx context.Context, accepted net.Conn, caller, callee int, target string) {
	dialed, err := net.Dial("tcp", target)
	if err != nil {
		// The broker does not listen yet, and its caller will try again.
		return
	}
	defer dialed.Close()

	release := context.AfterFunc(ctx, func() {
		accepted.Close()
		dialed.Close()
	})
	defer release()

	var directions sync.WaitGroup
	directions.Go(func() { p.forward(accepted, dialed, caller, callee) })
	directions.Go(func() { p.forward(dialed, accepted, callee, caller) })
	directions.Wait()
}

// forward carries one direction. It goes on reading while earlier bytes wait.
func (p *proxy) forward(from, to net.Conn, sender, receiver int) {
	queue := make(chan chunk, maxChunks)
	go p.read(from, p.network.link(sender, receiver), queue)

	err := p.deliver(queue, to, sender, receiver)
	if err == nil {
		// The sender has finished, but may still wait for a response.
		_ = to.(*net.TCPConn).CloseWrite()
		return
	}

	// The receiver is gone. Closing ends the reads of both directions.
	from.Close()
	to.Close()
	for range queue {
	}
}

// read queues what a connection sends, and closes the queue at its end.
func (p *proxy) read(from net.Conn, l link, queue chan<- chunk) {
	defer close(queue)
	for {
		buffer := chunkBuffers.Get().(*[chunkBytes]byte)
		length, err := from.Read(buffer[:])
		if err != nil {
			return
		}

		arrival := l.arrival(time.Since(p.started))
		queue <- chunk{buffer: buffer, length: length, due: p.started.Add(arrival)}
	}
}

// deliver writes each chunk when it is due.
func (p *proxy) deliver(queue <-chan chunk, to net.Conn, sender, receiver int) error {
	timer, err := newPreciseTimer()
	if err != nil {
		p.fail(err)
		return err
	}
	defer timer.close()

	for c := range queue {
		if err := timer.sleep(time.Until(c.due)); err != nil {
			p.fail(err)
			return err
		}

		p.chunks.Add(1)
		p.lateness.Add(int64(time.Since(c.due)))
		p.carried[sender-1].Add(int64(c.length))
		p.carried[receiver-1].Add(int64(c.length))

		if _, err := to.Write(c.buffer[:c.length]); err != nil {
			return err
		}
		chunkBuffers.Put(c.buffer)
	}
	return nil
}

// traffic is what a proxy has delivered.
type traffic struct {
	carried  [brokers]int64
	chunks   int64
	lateness time.Duration
}

// trafficSince returns what was delivered after an earlier result, or ever for the zero value.
func (p *proxy) trafficSince(earlier traffic) traffic {
	t := traffic{
		chunks:   p.chunks.Load() - earlier.chunks,
		lateness: time.Duration(p.lateness.Load()) - earlier.lateness,
	}
	for i := range t.carried {
		t.carried[i] = p.carried[i].Load() - earlier.carried[i]
	}
	return t
}
