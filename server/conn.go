package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Reasons why the broker closes a connection.
var (
	errUnknownAPI = errors.New("unknown API key or version")
	errDraining   = errors.New("the broker is stopping")
)

// client is what is known of the program at the other end.
type client struct {
	local  string // the address at which the connection arrived
	remote string
	// number counts the connections of the node in the order in which they came, from 1 on.
	number uint64
	// pressed reports whether the client has sent more, which waits for the answer under way.
	pressed func() bool
	// renew ends the connection once all that was read from it is answered.
	renew func()
	// software is the name the client gave in ApiVersions. Only the answering
	// goroutine of the connection uses it.
	software string
	// produce orders the produce requests of the connection; for its reader.
	produce produceOrder
	// account decides about the memory that the connection gets.
	account account
}

// host is the address the client connects from, without the port.
func (c *client) host() string {
	host, _, err := net.SplitHostPort(c.remote)
	if err != nil {
		return c.remote
	}
	return host
}

// conn is one client connection. Its reader decodes requests and puts them, as
// calls, into a queue of bounded length; its answerer takes them in that order,
// runs or finishes each, and writes the answer. So requests are answered in
// order; produce requests, which begin while they are read, overlap.
type conn struct {
	node   *node
	net    net.Conn
	client *client
	logger *slog.Logger
	calls  chan *call
	// underWay counts the calls that were read and not yet answered.
	underWay atomic.Int32
	// questions are call.done of the last requests other than Produce; for the reader.
	questions [freeCalls]chan struct{}
	began     time.Time
	answered  atomic.Int64 // when a call last ended, as a time.Duration since began

	// asked: there was a request whose answer may be large. large: the last answer was. For the
	// answerer, see pace.
	asked, large bool

	// ctx ends when the connection is given up.
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// call is a request on its way through a connection.
type call struct {
	ahead                bool // it came in one read with the request before it, or had to wait for an earlier one
	request              *request
	finish               func(context.Context) (kmsg.Response, error) // of api.begin
	memory, answerMemory claim
	done                 chan struct{} // closed when answered
}

func newConn(n *node, c net.Conn) *conn {
	ctx, cancel := context.WithCancelCause(context.Background())
	made := &conn{
		node: n, net: c, ctx: ctx, cancel: cancel,
		client: &client{local: c.LocalAddr().String(), remote: c.RemoteAddr().String(), number: n.accepted.Add(1)},
		logger: n.logger.With("client", c.RemoteAddr().String()),
		calls:  make(chan *call, n.settings.InFlight),
		began:  time.Now(),
	}
	made.client.pressed = func() bool { return made.underWay.Load() > 1 }
	made.client.renew = made.drain
	return made
}

// drain lets the connection read nothing more, and answer what was read.
func (c *conn) drain() {
	c.client.account.draining.Store(true)
	c.net.SetReadDeadline(time.Unix(1, 0))
}

// serve runs the connection until it ends. It returns when both goroutines have.
func (c *conn) serve() {
	defer hangUp(c.net)
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		c.answer()
	}()
	err := c.read()
	if !errors.Is(err, errDraining) {
		c.cancel(err) // nobody is there to answer: give up long polls
	}
	close(c.calls)
	<-answered
	c.cancel(errDraining)
	if err := context.Cause(c.ctx); !quiet(err) { // the first reason, of either goroutine
		c.node.complaints.warn(c.logger, "closed a client connection", "err", err)
	}
}

// quiet reports an end that is nobody's fault.
func quiet(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, errDraining) ||
		errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.Canceled) || isReset(err)
}

// read is the reader goroutine.
func (c *conn) read() (err error) {
	defer c.recover(&err)
	reader := bufio.NewReaderSize(c.net, readBuffer)
	var ordered chan struct{} // call.done of the last request that later ones must not overtake
	for wait := handshakeTimeout; ; wait = c.node.settings.Idle {
		next, err := c.readCall(reader, wait)
		if err != nil {
			return err
		}
		if next.request.api.begin == nil {
			c.client.produce.depart()
			if next.request.api.stream == nil {
				ordered = next.done
			}
		} else {
			// Produce overtakes a long poll before it, nothing else: what a client
			// sent earlier may have made the topic that it now writes to.
			if ordered != nil && !c.wait(ordered) {
				c.release(next)
				return context.Cause(c.ctx)
			}
			ordered = nil
			next.finish = next.request.api.begin(c.ctx, c.node, next.request)
		}
		select {
		case c.calls <- next:
		case <-c.ctx.Done():
			c.abandon(next)
			return context.Cause(c.ctx)
		}
	}
}

// wait waits for an earlier call, or the end of the connection.
func (c *conn) wait(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-c.ctx.Done():
		return false
	}
}

// answer is the answering goroutine.
func (c *conn) answer() {
	out := newSink(c.net, c.node, &c.client.account)
	failed := false
	for next := range c.calls {
		if failed {
			c.abandon(next)
			continue
		}
		if err := c.answerCall(out, next); err != nil {
			failed = true
			c.cancel(err)
			c.net.Close() // wakes the reader, which ends the queue
		}
		c.release(next)
	}
}

// abandon ends a call that nobody is there to answer; its goroutine is joined.
func (c *conn) abandon(next *call) {
	defer c.release(next)
	if next.finish == nil {
		return
	}
	var panicked error
	defer c.recover(&panicked)
	_, _ = next.finish(c.ctx)
}

// answerCall produces one answer and writes it.
func (c *conn) answerCall(out *sink, next *call) (err error) {
	defer c.recover(&err)
	a, err := c.runWithin(next)
	c.node.meters.answered(next.request, a, err)
	if err != nil || a == nil {
		return err
	}
	defer a.close()
	a.followed = next.request.followed
	if err = out.write(a); err == nil {
		c.node.meters.sent.Add(a.size)
	}
	return err
}

// runWithin is run within the memory for answers. How large an answer is shows when it is
// made. If there is no room for it then, it is thrown away and made again when there is;
// that of a request which has changed something must be kept, and is counted all the same.
func (c *conn) runWithin(next *call) (*answer, error) {
	api := next.request.api
	if err := c.pace(next); err != nil {
		return nil, err
	}
	a, err := c.run(next)
	c.large = a != nil && a.size > allowance
	if a == nil || a.size <= allowance || api.stream != nil { // which sees to its memory itself
		return a, err
	}
	held := &next.answerMemory
	*held = c.node.memory.claim(&c.client.account, forAnswers)
	if size := a.size; api.repeatable() && !held.tryCover(size) {
		if err := held.await(c.ctx, size); err != nil {
			return nil, err
		}
		if a, err = c.run(next); a == nil {
			return nil, err
		}
	}
	held.charge(a.size)
	return a, nil
}

// run executes or finishes a call. A nil answer is no answer.
func (c *conn) run(next *call) (*answer, error) {
	r := next.request
	if r.api.stream != nil {
		return r.api.stream(c.ctx, c.node, r)
	}
	var response kmsg.Response
	var err error
	if next.finish != nil {
		response, err = next.finish(c.ctx)
	} else {
		r.memory = &next.memory
		response, err = r.api.handle(c.ctx, c.node, r)
	}
	if err != nil || response == nil {
		return nil, err
	}
	return encode(r.header, response), nil
}

// release returns what a call holds and lets later ones pass.
func (c *conn) release(next *call) {
	if next.request != nil && next.memory.purpose == forRecords {
		c.client.account.produced.Add(int64(next.request.size))
	}
	next.memory.shrink(0)
	next.answerMemory.shrink(0)
	c.answered.Store(int64(time.Since(c.began)))
	c.underWay.Add(-1)
	close(next.done)
}

// recover turns a panic of a handler into the end of this connection: a bug that
// one request hits must not take the partitions of the node down with it.
func (c *conn) recover(err *error) {
	if p := recover(); p != nil {
		c.logger.Error("a request handler panicked; its connection is closed", "panic", p, "stack", string(debug.Stack()))
		*err = fmt.Errorf("panic: %v", p)
	}
}
