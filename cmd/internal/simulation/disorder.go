package simulation

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Requests that overtake each other and arrive twice (faults N9). No stream does that to its
// bytes, so it is done to whole frames, above the stream. A broker meets the like when it works
// through what a broken connection has left while the next one brings the same again.

const (
	// One request of heldOneIn is held for up to longestHold, and those behind it pass.
	heldOneIn   = 20
	longestHold = 50 * time.Millisecond
	// One of repeatedOneIn arrives again within latestRepeat: some elections later.
	repeatedOneIn = 10
	latestRepeat  = 3 * time.Second

	// What a report calls them.
	requestHeld     = "a request is held, and others pass"
	requestRepeated = "a request arrives twice"
)

// What must be known here of the protocol of package transport.
const (
	handshakeWrites = 2  // of the side that dials: hello and verdict
	frameHead       = 24 // bytes; it begins with u32 length of the body | u8 type
	frameRequest    = 1
)

// disorder is that of all connections of a cluster.
type disorder struct {
	on             atomic.Bool
	held, repeated atomic.Int64
}

// disorderedConn is the side of a connection that dialled. One goroutine writes to it.
type disorderedConn struct {
	net.Conn
	disorder *disorder
	writes   int
	partial  bytes.Buffer // the beginning of a frame

	turn   chan struct{} // to write a frame; who waits for a mutex stops the virtual clock
	closed chan struct{}
	once   sync.Once
}

// wrap takes a connection that was dialled and not used yet.
func (d *disorder) wrap(conn net.Conn) net.Conn {
	return &disorderedConn{Conn: conn, disorder: d, turn: make(chan struct{}, 1), closed: make(chan struct{})}
}

// Write implements net.Conn.
func (c *disorderedConn) Write(p []byte) (int, error) {
	if c.writes++; c.writes <= handshakeWrites {
		return c.Conn.Write(p)
	}
	c.partial.Write(p)
	for c.partial.Len() >= frameHead {
		size := frameHead + int(binary.BigEndian.Uint32(c.partial.Bytes()))
		if c.partial.Len() < size {
			break
		}
		if err := c.pass(c.partial.Next(size)); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// pass draws what becomes of a frame.
func (c *disorderedConn) pass(frame []byte) error {
	if frame[4] != frameRequest || !c.disorder.on.Load() {
		return c.send(frame)
	}
	if rand.N(repeatedOneIn) == 0 {
		go c.sendAfter(rand.N(latestRepeat), bytes.Clone(frame), &c.disorder.repeated)
	}
	if rand.N(heldOneIn) == 0 {
		go c.sendAfter(rand.N(longestHold), bytes.Clone(frame), &c.disorder.held)
		return nil
	}
	return c.send(frame)
}

func (c *disorderedConn) send(frame []byte) error {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	_, err := c.Conn.Write(frame)
	return err
}

// sendAfter sends a frame late and counts it, unless the connection has ended by then.
func (c *disorderedConn) sendAfter(wait time.Duration, frame []byte, count *atomic.Int64) {
	select {
	case <-c.closed:
	case <-time.After(wait):
		if c.send(frame) == nil {
			count.Add(1)
		}
	}
}

// Close implements net.Conn. It ends the goroutines of late frames; the bubble joins them.
func (c *disorderedConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
