package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/internal/network/rpctls"
)

// connections numbers the connections of this process.
var connections atomic.Uint64

// conn is one connection after its handshake. A node sends requests on the connections that it
// dialed, and responses on those that it accepted. Each has a reader and a writer goroutine; fail
// ends both, and may be called from anywhere.
type conn struct {
	number uint64 // of the connections of this process, from 1
	mux    *Mux
	net    net.Conn
	peer   Peer     // as the handshake said
	own    Identity // the identity that we sent in the handshake
	class  Class
	link   *link // what it was dialed for; nil if accepted or a probe
	dialed bool
	born   time.Time
	limits limits
	from   origin      // of an accepted connection
	member atomic.Bool // accepted, and its incarnation is the one in the metadata

	instance uint64 // of the peer's process; set before the connection starts
	fallback error  // why a dialed connection has no TLS, if that was tried

	out    *outbox
	budget *Budget // of an accepted connection

	ctx    context.Context // of the handlers; ends with the connection
	cancel context.CancelFunc
	done   chan struct{} // closed by fail
	reader chan struct{} // closed when the reader has returned
	err    error         // why, readable after done

	heard   atomic.Int64 // when bytes last arrived, in awake time; see Mux.awake
	stalled atomic.Bool  // the reader waits for memory, so silence means nothing
	// arrivals is the node's, if the connection counts toward its liveness.
	arrivals atomic.Pointer[arrivalTimes]

	pinged      atomic.Bool   // the peer has sent a ping since ours was last due
	pingPending atomic.Bool   // a ping waits for the writer
	rtt         atomic.Int64  // of the last answered ping, in nanoseconds; 0 none yet
	answered    atomic.Uint64 // the highest id of an answered ping

	mu     sync.Mutex
	failed bool
	nextID uint64
	calls  map[uint64]chan response
}

// response is the result that a call waits for.
type response struct {
	body []byte
	err  error
}

// newConn returns a connection whose goroutines are not started yet. An accepted one has the
// smallest memory budget until acceptedLocked raises it.
func (m *Mux) newConn(nc net.Conn, peer Peer, own Identity, class Class, dialed bool) *conn {
	c := &conn{
		number: connections.Add(1), mux: m, net: nc, peer: peer, own: own, class: class, dialed: dialed, born: time.Now(),
		limits: m.limitsOf(handshakeTrust(own, peer, class)),
		out:    newOutbox(), done: make(chan struct{}), reader: make(chan struct{}),
		calls: map[uint64]chan response{},
	}
	c.ctx, c.cancel = context.WithCancel(m.ctx)
	c.heard.Store(int64(m.awake.Elapsed()))
	if !dialed {
		c.budget = NewBudget(c.limits.memory)
	}
	return c
}

// call sends a request and waits for its response.
func (c *conn) call(ctx context.Context, method Method, bodies [][]byte) ([]byte, error) {
	if size := TotalLength(bodies); size > int64(c.limits.frame) {
		return nil, c.tooLarge(size)
	}
	id, result, err := c.register()
	if err != nil {
		return nil, err
	}
	defer c.forget(id)
	frame := newFrame(frameHeader{kind: frameRequest, method: method, id: id}, bodies, nil)
	queued, err := c.out.put(ctx, frame)
	if err != nil {
		return nil, err
	}
	if !queued {
		<-c.done
		return nil, c.lost()
	}
	select {
	case a := <-result:
		return a.body, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-c.done:
	}
	select {
	case a := <-result: // it arrived just before the close
		return a.body, a.err
	default:
		return nil, c.lost()
	}
}

// register allocates the ID and the response channel of a new call.
func (c *conn) register() (uint64, chan response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed {
		return 0, nil, fmt.Errorf("%w: %w", ErrPeerDown, c.lost())
	}
	c.nextID++
	result := make(chan response, 1)
	c.calls[c.nextID] = result
	return c.nextID, result, nil
}

// forget drops a call that is over.
func (c *conn) forget(id uint64) {
	c.mu.Lock()
	delete(c.calls, id)
	c.mu.Unlock()
}

// lost returns the error for calls that a broken connection leaves without a response.
func (c *conn) lost() error {
	if errors.Is(c.err, ErrClosed) {
		return c.err
	}
	return fmt.Errorf("%w: %w", ErrConnectionLost, c.err)
}

// fail closes the connection because of err; only the first call counts.
func (c *conn) fail(err error) {
	c.mu.Lock()
	first := !c.failed
	if first {
		c.failed = true
		c.err = err
	}
	c.mu.Unlock()
	if !first {
		return
	}
	c.net.Close()
	close(c.done)
	c.cancel()
	c.out.close()
	c.mux.forgetConn(c)
}

// busyWrites is the pause between two writes below which a control connection batches its frames too,
// as it should while thousands of groups elect.
const busyWrites = time.Millisecond

// write is the writer goroutine.
func (c *conn) write() {
	var batch []*outFrame
	var b batcher
	var written time.Time
	secure, _ := c.net.(*rpctls.Conn)
	for {
		select {
		case <-c.out.wake:
		case <-c.done:
			return
		}

		// Go runs a woken goroutine next, so each write would carry one frame. A yield lets the
		// groups that are ready to run queue theirs first. An idle node goes on at once.
		switch {
		case c.class != Control:
			runtime.Gosched()
		case time.Since(written) < busyWrites:
			yieldBriefly()
		}

		batch = c.out.take(batch[:0])
		buffers := b.build(batch)
		var err error
		if secure != nil {
			err = secure.WriteBuffers(buffers)
		} else {
			_, err = buffers.WriteTo(c.net)
		}
		b.clear()
		if c.class == Control {
			written = time.Now()
		}
		var cost int64
		for _, f := range batch {
			cost += f.cost()
			f.finish()
		}
		clear(batch)
		c.out.written(cost)
		if err != nil {
			c.fail(fmt.Errorf("write to node %d: %w", c.peer.Node, err))
			return
		}
	}
}

// Read reads from the network and records when bytes arrive, so that a slow frame does not count as
// silence.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.net.Read(p)
	if n > 0 {
		c.noteHeard()
	}
	return n, err
}

// noteHeard notes that the peer was heard now.
func (c *conn) noteHeard() {
	awake := c.mux.awake.Elapsed()
	c.heard.Store(int64(awake))
	if p := c.arrivals.Load(); p != nil {
		p.record(c.mux.now(), awake)
	}
}

// readBuffer is the reader's buffer in bytes; larger bodies bypass it.
const readBuffer = 64 << 10

// read is the reader goroutine.
func (c *conn) read() {
	defer close(c.reader)
	r := bufio.NewReaderSize(c, readBuffer)
	var head [frameHeaderSize]byte
	for {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			c.fail(fmt.Errorf("read from node %d: %w", c.peer.Node, err))
			return
		}
		h, err := decodeFrameHeader(head[:], c.limits.frame)
		if err == nil {
			err = c.receive(r, h)
		}
		if err != nil {
			if errors.Is(err, ErrFrame) {
				c.mux.logLimited("bad frame", c.peer, c.class, c.net, err)
			}
			c.fail(fmt.Errorf("read from node %d: %w", c.peer.Node, err))
			return
		}
	}
}

// receive acts on one frame whose head was checked.
func (c *conn) receive(r *bufio.Reader, h frameHeader) error {
	switch {
	case h.kind == framePing:
		c.pinged.Store(true)
		c.out.pong(h.id)
		return nil
	case h.kind == framePong:
		c.notePong(h.id)
		return nil
	case h.kind == frameRequest && !c.dialed:
		return c.serve(r, h)
	case h.kind != frameRequest && c.dialed:
		return c.deliver(r, h)
	}
	return badFrame("type %d from the side that may not send it", h.kind)
}

// deliver hands a response to the call that waits for it.
func (c *conn) deliver(r *bufio.Reader, h frameHeader) error {
	c.mu.Lock()
	result := c.calls[h.id]
	c.mu.Unlock()
	if result == nil { // the caller gave up: nothing is allocated for it
		_, err := io.CopyN(io.Discard, r, int64(h.length))
		return err
	}
	body, err := readBody(r, h, nil) // bounded by the number of our own calls
	if err != nil {
		return err
	}
	a := response{body: body}
	if h.kind == frameError {
		a = response{err: &RemoteError{Code: h.code, Message: string(body)}}
	}
	select {
	case result <- a:
	default: // a second response to one call
	}
	return nil
}

// serve reads a request, once there is memory for it, and starts its handler.
func (c *conn) serve(r *bufio.Reader, h frameHeader) error {
	cost := int64(h.length) + requestOverhead
	if err := c.wait(c.budget, cost); err != nil {
		return err
	}
	body, err := c.receiveBody(r, h)
	if err != nil {
		c.budget.Release(cost)
		return err
	}
	request := &Request{Peer: c.peer, Class: c.class, Method: h.method, Body: body, ctx: c.ctx}
	request.respond = func(bodies [][]byte, err error) { c.reply(h.id, cost, bodies, err) }
	if !c.mux.spawn(func() { c.handle(request) }) {
		c.budget.Release(cost)
		return ErrClosed
	}
	return nil
}

// handle runs the handler of a request. A panic ends this connection, not the broker.
func (c *conn) handle(r *Request) {
	defer func() {
		if cause := recover(); cause != nil {
			c.mux.config.Logger.Error("a request handler panicked; its connection is closed",
				"method", r.Method.String(), "peer", int32(c.peer.Node), "panic", cause, "stack", string(debug.Stack()))
			r.ReplyError(&RemoteError{Code: CodePanic, Message: fmt.Sprintf("the handler of %v panicked", r.Method)})
			c.fail(fmt.Errorf("the handler of %v panicked", r.Method))
		}
	}()
	handler := c.mux.handler(r.Method)
	if handler == nil {
		r.ReplyError(&RemoteError{Code: CodeUnknownMethod, Message: fmt.Sprintf("%v is not served by this node", r.Method)})
		return
	}
	handler(r)
}

// reply queues the response to request id. The request's cost is released once that is written.
func (c *conn) reply(id uint64, cost int64, bodies [][]byte, err error) {
	h := frameHeader{kind: frameReply, id: id}
	if size := TotalLength(bodies); err == nil && size > int64(c.limits.frame) {
		err = asRemote(&RemoteError{Code: CodeTooLarge, Message: fmt.Sprintf("the answer has %d bytes", size)})
	}
	if err != nil {
		remote := asRemote(err)
		h.kind, h.code = frameError, remote.Code
		bodies = [][]byte{[]byte(remote.Message)}
	}
	size := TotalLength(bodies)
	within := c.budget.add(size, 2*int64(c.limits.frame))
	c.out.push(newFrame(h, bodies, func() { c.budget.Release(cost + size) }))
	if !within {
		c.fail(errors.New("the peer asks and does not read the answers"))
	}
}

// ping queues a ping, unless the last one still waits for the writer. The accepting side sends none
// while it is responding to the dialer's pings, since its pongs show that it is alive, and pings
// are half of an idle broker's work. It starts when the dialer's pings stop, or when its own reader
// waits for memory.
func (c *conn) ping() {
	if c.pinged.Swap(false) && !c.dialed || c.pingPending.Swap(true) {
		return
	}

	// The pong repeats the ID. As a time, it gives the round trip even if the next ping is out by then.
	id := uint64(c.mux.now())
	c.out.push(newFrame(frameHeader{kind: framePing, id: id}, nil, func() { c.pingPending.Store(false) }))
}

// notePong records the round trip of the ping with an ID.
func (c *conn) notePong(id uint64) {
	c.answered.Store(max(id, c.answered.Load()))

	now := uint64(c.mux.now())
	if id > now { // no ping of ours
		return
	}

	took := time.Duration(max(1, now-id))
	isFirst := c.rtt.Swap(int64(took)) == 0
	if c.link == nil {
		return
	}

	link := c.mux.config.Links.To(c.peer.Node)
	if isFirst && c.class == Control {
		link.ForgetPings() // The broker may have returned at another distance.
	}
	link.NotePing(took, time.Now())
}

// silence returns how long nothing has arrived from the peer, in awake time, so that a process that
// was stopped for a minute does not blame the peer. It is zero while the reader waits for memory.
func (c *conn) silence() time.Duration {
	if c.stalled.Load() {
		return 0
	}
	return c.mux.awake.Elapsed() - time.Duration(c.heard.Load())
}
