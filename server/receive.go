package server

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

const (
	// handshakeTimeout is how long a new connection may take to begin its first
	// request.
	handshakeTimeout = 10 * time.Second
	// frameTimeout is how long each piece of a request may take to arrive (its
	// first readBuffer bytes, then stallBytes at a time): a client that sends a
	// byte a second is dropped, and one that stops does not keep its memory.
	frameTimeout = 30 * time.Second
	// readBuffer is the buffer of a connection's reader: small requests come
	// several to a read; large ones bypass it. Until it is full a request takes no memory.
	readBuffer = 4 << 10
	// freeCalls is how many small requests of a connection are free at a time. It is also how
	// many other than Produce it may have under way: they run one after the other anyway.
	freeCalls = 2
	// callCost is what a request takes beside its frame and what is decoded from it.
	callCost = 1 << 10
	// A request without records is expected to take decodedRatio times its length once it is
	// decoded, and maxGuess at most. What it does take is known when all of it has come.
	decodedRatio = 10
	maxGuess     = 1 << 20
)

// errSlowRequest is a request of which a piece did not come within frameTimeout.
var errSlowRequest = errors.New("the client began a request and did not send the rest in time")

// readCall reads and decodes one request. idle bounds the wait for its length; 0 is no bound.
func (c *conn) readCall(reader *bufio.Reader, idle time.Duration) (*call, error) {
	ahead := reader.Buffered() > 0
	size, p, err := c.readHead(reader, idle)
	if err != nil {
		return nil, err
	}
	next := &call{memory: c.node.memory.claim(&c.client.account, p), done: make(chan struct{})}
	if p == forQuestions {
		oldest := c.questions[0]
		waits := oldest != nil && !closed(oldest)
		if next.ahead = ahead || waits; waits && !c.wait(oldest) {
			return nil, context.Cause(c.ctx)
		}
		copy(c.questions[:], c.questions[1:])
		c.questions[freeCalls-1] = next.done
	}
	if !next.ahead {
		c.client.account.came.Store(time.Now().UnixNano())
	}
	free := c.underWay.Add(1) <= freeCalls || p == forQuestions
	if err := c.readBody(reader, size, free, next); err != nil {
		c.release(next)
		return nil, err
	}
	return next, nil
}

// readHead reads and checks the length of a request, and waits until the request is in the
// reader's buffer or has filled it.
func (c *conn) readHead(reader *bufio.Reader, idle time.Duration) (size int, p purpose, err error) {
	prefix, err := c.awaitFrame(reader, idle)
	if err != nil {
		return 0, 0, err
	}
	if size, err = frameLength([4]byte(prefix), c.node.settings.RequestMaxBytes); err != nil {
		return 0, 0, err
	}
	head, err := c.peek(reader, len(prefix)+2)
	if err != nil {
		return 0, 0, err
	}
	if key := int16(binary.BigEndian.Uint16(head[len(prefix):])); key != keyProduce {
		if p = forQuestions; size > maxOrdinaryFrame && !growsWithGroup(key) {
			return 0, 0, fmt.Errorf("%w: %d for a request with API key %d, allowed are %d", errFrameLength, size, key, maxOrdinaryFrame)
		}
	}
	if _, err = c.peek(reader, min(len(prefix)+size, readBuffer)); err == nil {
		_, err = reader.Discard(len(prefix))
	}
	return size, p, err
}

// awaitFrame waits for the length of the next frame. A connection is idle from its last answer
// on, while nothing of it is under way: a member may wait longer for its group.
func (c *conn) awaitFrame(reader *bufio.Reader, idle time.Duration) ([]byte, error) {
	for left := idle; ; {
		if err := c.readBy(left); err != nil {
			return nil, err
		}
		prefix, err := reader.Peek(4)
		if err == nil {
			return prefix, nil
		}
		if left = idle; c.underWay.Load() == 0 {
			left -= time.Since(c.began) - time.Duration(c.answered.Load())
		}
		if left <= 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, c.readError(err)
		}
	}
}

// peek waits for the first n bytes of a request.
func (c *conn) peek(reader *bufio.Reader, n int) ([]byte, error) {
	if reader.Buffered() < n {
		if err := c.readBy(frameTimeout); err != nil {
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

// readBody reads and decodes what follows the length; with free, a small request takes no
// memory. A larger one takes that of its whole frame at once: if it did so step by step,
// thousands could each hold a part while they wait for the rest.
func (c *conn) readBody(reader *bufio.Reader, size int, free bool, next *call) error {
	held := &next.memory
	if size > readBuffer {
		guess := allowance
		if held.purpose == forQuestions {
			guess = min(decodedRatio*size, maxGuess)
		}
		if err := held.await(c.ctx, int64(size+guess)); err != nil {
			return err
		}
	}
	frame, pooled, err := c.receive(reader, size, held)
	if err != nil {
		return err
	}
	c.node.meters.received.Add(int64(4 + len(frame)))
	next.request, err = decode(c.node.apis, frame, func(cost int64) error {
		need := int64(size) + cost + callCost
		if free && need <= allowance {
			held.shrink(0)
			return nil
		}
		if held.purpose == forQuestions {
			held.shrink(need)
		}
		return held.cover(c.ctx, need)
	})
	if err == nil {
		next.request.client, next.request.at, next.request.pooled = c.client, c.node.now(), pooled
	}
	return err
}

// receive reads a frame, that of a producer into a buffer of the pool if it has such.
func (c *conn) receive(reader *bufio.Reader, size int, held *claim) (frame []byte, pooled *pooledFrame, err error) {
	// Only for who has sent as much before: a length alone is to cost little.
	if held.purpose == forRecords && c.client.account.produced.Load() >= int64(size) {
		pooled = c.node.frames.get(size)
	}
	if pooled == nil {
		frame, err = readFrame(size, func(p []byte) error { return c.fill(reader, p, held) })
		return frame, nil, err
	}
	return pooled.bytes, pooled, c.fill(reader, pooled.bytes, held)
}

// fill reads a part of a request. Each stallBytes have frameTimeout to arrive; a client that
// stops, or trickles, gives way to those who wait for the memory that it holds.
func (c *conn) fill(reader *bufio.Reader, p []byte, held *claim) error {
	for slow := (lull{}); slow.lasted < frameTimeout; {
		if reader.Buffered() < len(p) {
			if err := c.readBy(stallCheck); err != nil {
				return err
			}
		}
		n, err := io.ReadFull(reader, p)
		p = p[n:]
		slow.note(int64(n))
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return c.readError(err)
		case n < stallBytes && held.bytes > 0 && held.budget().ousts():
			return c.readError(errStalled)
		}
	}
	return c.readError(errSlowRequest)
}

// readBy sets the deadline of the next read.
func (c *conn) readBy(d time.Duration) error {
	var at time.Time
	if d > 0 {
		at = time.Now().Add(d)
	}
	if err := c.net.SetReadDeadline(at); err != nil {
		return c.readError(err)
	}
	if c.client.account.draining.Load() { // which may have set its own deadline before ours
		return errDraining
	}
	return nil
}

// readError tells a stop of the broker from a failure of the connection.
func (c *conn) readError(err error) error {
	if c.client.account.draining.Load() {
		return errDraining
	}
	return fmt.Errorf("read request: %w", err)
}
