package network

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/wire"
)

const (
	// frameTimeout is how long each piece of a request may take to arrive: its first readBuffer
	// bytes, then admission.StallBytes at a time. So a client that sends a byte a second is
	// dropped, and one that stops does not keep its memory.
	frameTimeout = 30 * time.Second
	// readBuffer is the size of the reader's buffer. Small requests come several to a read, and
	// large ones bypass it. A request reserves no memory until it has filled the buffer.
	readBuffer = 4 << 10
	// maxOrdinaryFrame is the longest frame of a request whose Route is not Large.
	maxOrdinaryFrame = 8 << 20
	// firstPooledFrame is the largest pooled buffer that a new connection gets. Stalled clients then pass
	// their buffers on as they are evicted. As garbage those would cause collections that delay everyone.
	firstPooledFrame = 512 << 10
	// freeCalls is how many small requests of a connection need no claim at a time. It also bounds
	// the requests in flight that are not Pipelined, which run one after the other anyway.
	freeCalls = 2
	// callCost is the memory that a request takes beside its frame and its decoded body.
	callCost = 1 << 10
	// A request without records is expected to decode to decodedRatio times its length, and to
	// maxGuess at most. Its real cost is known only when all of it has arrived.
	decodedRatio = 10
	maxGuess     = 1 << 20
)

// errSlowRequest reports a request of which a piece did not arrive within frameTimeout.
var errSlowRequest = errors.New("the client began a request and did not send the rest in time")

// timedReader notes when bytes last came from a stream.
type timedReader struct {
	stream   io.Reader
	lastRead time.Time // from after the read, so that all bytes so far were sent before it
}

// Read implements [io.Reader].
func (r *timedReader) Read(p []byte) (int, error) {
	n, err := r.stream.Read(p)
	r.lastRead = time.Now()
	return n, err
}

// readCall reads and decodes one request. idle bounds the wait for its length; 0 means no bound.
func (c *conn) readCall(reader *bufio.Reader, idle time.Duration) (*call, error) {
	buffered := reader.Buffered() > 0
	size, route, err := c.readHead(reader, idle)
	if err == nil {
		err = c.awaitQuota()
	}
	if err != nil {
		return nil, err
	}
	next, pool := &call{route: route, done: make(chan struct{})}, admission.ProducePool
	if route.Mode != Pipelined {
		pool = admission.ControlPool
		oldest := c.recentControl[0]
		waits := oldest != nil && !isClosed(oldest)
		if next.sentAhead = buffered || waits; waits && !c.wait(oldest) {
			return nil, context.Cause(c.ctx)
		}
		copy(c.recentControl[:], c.recentControl[1:])
		c.recentControl[freeCalls-1] = next.done
	}
	if !next.sentAhead {
		c.session.Account.Arrive()
	}
	next.request.memory = c.listener.config.Memory.NewClaim(&c.session.Account, pool)
	free := c.inFlight.Add(1) <= freeCalls || pool == admission.ControlPool
	if err := c.readBody(reader, size, free, next); err != nil {
		c.release(next)
		return nil, err
	}
	return next, nil
}

// readHead reads and checks the length of a request and looks up its route. It then waits until the
// request is in the reader's buffer or has filled it.
func (c *conn) readHead(reader *bufio.Reader, idle time.Duration) (size int, route Route, err error) {
	prefix, err := c.awaitFrame(reader, idle)
	if err != nil {
		return 0, Route{}, err
	}
	if size, err = wire.FrameLength([4]byte(prefix), c.listener.config.MaxRequestBytes); err != nil {
		if c.sealer == nil && isTLSHello(prefix) {
			err = errTLSOnPlaintext
		} else if isHTTPRequest(prefix) {
			err = errHTTPOnKafka
		}
		return 0, Route{}, err
	}
	head, err := c.peek(reader, len(prefix)+2)
	if err != nil {
		return 0, Route{}, err
	}
	key := int16(binary.BigEndian.Uint16(head[len(prefix):]))
	if err = c.checkLogin(key, size); err != nil {
		return 0, Route{}, err
	}
	if route = c.listener.config.Handler.Route(key); size > maxOrdinaryFrame && !route.Large {
		return 0, Route{}, fmt.Errorf("%w: %d for a request with API key %d, allowed are %d",
			wire.ErrFrameLength, size, key, maxOrdinaryFrame)
	}
	if _, err = c.peek(reader, min(len(prefix)+size, readBuffer)); err == nil {
		_, err = reader.Discard(len(prefix))
	}
	return size, route, err
}

// awaitFrame waits for the length of the next frame. A connection is idle from its last response
// on, and only while it has no request in flight: a member may wait longer than that for its group.
func (c *conn) awaitFrame(reader *bufio.Reader, idle time.Duration) ([]byte, error) {
	for left := idle; ; {
		if err := c.setReadTimeout(left); err != nil {
			return nil, err
		}
		prefix, err := reader.Peek(4)
		if err == nil {
			return prefix, nil
		}
		if left = idle; c.inFlight.Load() == 0 && c.throttled() == 0 {
			left -= time.Since(c.opened) - time.Duration(c.lastDone.Load())
		}
		if left <= 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, c.readError(err)
		}
	}
}

// peek waits for the first n bytes of a request.
func (c *conn) peek(reader *bufio.Reader, n int) ([]byte, error) {
	if reader.Buffered() < n {
		if err := c.setReadTimeout(frameTimeout); err != nil {
			return nil, err
		}
	}
	head, err := reader.Peek(n)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = errSlowRequest
	}
	if err != nil {
		return nil, c.readError(err)
	}
	return head, nil
}

// readBody reads and decodes what follows the length. If free is set, a small request reserves no
// memory. A larger one reserves memory for its whole frame at once: if it did so step by step,
// thousands of requests could each hold a part while they wait for the rest.
func (c *conn) readBody(reader *bufio.Reader, size int, free bool, next *call) error {
	r := &next.request
	claim := &r.memory
	if size > readBuffer {
		guess := admission.Allowance
		if claim.Pool() == admission.ControlPool {
			guess = min(decodedRatio*size, maxGuess)
		}
		if err := claim.ReservePaced(c.ctx, int64(size+guess)); err != nil {
			return err
		}
	}
	frame, pooled, err := c.readFrame(reader, size, claim)
	if err != nil {
		return err
	}
	c.listener.counters.received.Add(int64(4 + len(frame)))
	r.Header, r.Body, err = wire.DecodeRequest(frame, next.route.API, func(cost int64) error {
		need := int64(size) + cost + callCost
		if free && need <= admission.Allowance {
			claim.Release()
			return nil
		}
		if claim.Pool() == admission.ControlPool {
			claim.Shrink(need)
		}
		return claim.Reserve(c.ctx, need)
	})
	if err == nil {
		r.Size, r.Received, r.Pooled = size, time.Now(), pooled
	}
	return err
}

// readFrame reads a frame. That of a Produce request goes into a pooled buffer if one fits, but a
// large one only if the connection has produced as much before: a length alone must cost little.
func (c *conn) readFrame(reader *bufio.Reader, size int, claim *admission.Claim) (frame []byte, pooled *PooledFrame, err error) {
	if claim.Pool() == admission.ProducePool && max(c.session.Account.Produced(), firstPooledFrame) >= int64(size) {
		pooled = c.listener.frames.Get(size)
	}
	if pooled == nil {
		frame, err = wire.ReadFrame(size, func(p []byte) error { return c.fill(reader, p, claim) })
		return frame, nil, err
	}
	if err := c.fill(reader, pooled.bytes, claim); err != nil {
		pooled.Release()
		return nil, nil, err
	}
	return pooled.bytes, pooled, nil
}

// fill reads a part of a request. Each admission.StallBytes must arrive within frameTimeout. A
// client that stops or trickles is evicted sooner if others wait for the memory that it holds.
func (c *conn) fill(reader *bufio.Reader, p []byte, claim *admission.Claim) error {
	var progress admission.StallTracker
	for progress.Stalled() < frameTimeout {
		if reader.Buffered() < len(p) {
			if err := c.setReadTimeout(admission.StallCheck); err != nil {
				return err
			}
		}
		n, err := io.ReadFull(reader, p)
		p = p[n:]
		progress.Observe(int64(n))
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return c.readError(err)
		case n < admission.StallBytes && claim.ShouldEvict():
			return c.readError(admission.ErrStalled)
		}
	}
	return c.readError(errSlowRequest)
}

// setReadTimeout sets the deadline of the next read; 0 means none.
func (c *conn) setReadTimeout(d time.Duration) error {
	var at time.Time
	if d > 0 {
		at = time.Now().Add(d)
	}
	if err := c.socket.SetReadDeadline(at); err != nil {
		return c.readError(err)
	}
	if c.session.Account.Draining() { // drain's own deadline may just have been overwritten
		return admission.ErrDraining
	}
	return nil
}

// readError tells a drain, which fails reads on purpose, from a failure of the connection.
func (c *conn) readError(err error) error {
	if c.session.Account.Draining() {
		return admission.ErrDraining
	}
	return fmt.Errorf("read request: %w", err)
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
