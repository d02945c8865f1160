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

// This file reorders and duplicates requests (fault N9). No stream does that to its bytes, so it is
// done to whole frames, above the stream. A real broker sees the same when it works through what a
// broken connection left behind while the next connection delivers it again.

const (
	// One request in heldOneIn is held for up to longestHold, and later ones overtake it.
	heldOneIn   = 20
	longestHold = 50 * time.Millisecond
	// One request in repeatedOneIn arrives again within latestRepeat, which is several elections
	// later.
	repeatedOneIn = 10
	latestRepeat  = 3 * time.Second

	// The keys under which Result.Steps counts them.
	requestHeld     = "a request is held, and others pass"
	requestRepeated = "a request arrives twice"
)

// The parts of package transport's protocol that this file relies on.
const (
	handshakeWrites = 2  // by the dialing side: its hello and its verdict
	frameHead       = 24 // bytes; it begins with u32 length of the body | u8 type
	frameRequest    = 1
)

// disorder is the state that all connections of a cluster share.
type disorder struct {
	on             atomic.Bool
	held, repeated atomic.Int64
}

// disorderedConn is the dialing side of a connection. One goroutine writes to it.
type disorderedConn struct {
	net.Conn
	disorder *disorder
	writes   int
	partial  bytes.Buffer // the beginning of a frame

	turn   chan struct{} // the write lock; waiting for a mutex would stop the virtual clock
	closed chan struct{}
	once   sync.Once
}

// wrap wraps a newly dialed connection.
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

// pass decides at random whether a frame is sent now, late or twice.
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
