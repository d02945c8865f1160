package transport

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"time"
)

// minAcceptPause and maxAcceptPause bound the backoff that keeps a listener without descriptors from
// causing a busy loop.
const (
	minAcceptPause = 5 * time.Millisecond
	maxAcceptPause = time.Second
)

// accept runs the listener's loop.
func (m *Mux) accept() {
	backoff := minAcceptPause
	for {
		nc, err := m.config.Listener.Accept()
		if err == nil {
			backoff = minAcceptPause
			m.admit(nc)
			continue
		}
		if m.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return
		}
		m.logLimited("accept failed", Peer{}, Control, nil, err)
		timer := time.NewTimer(backoff)
		select {
		case <-timer.C:
		case <-m.ctx.Done():
		}
		timer.Stop()
		backoff = min(2*backoff, maxAcceptPause)
	}
}

// admit starts the handshake of an accepted connection. If too many handshakes are in progress, it
// closes one (see pickEviction); a real peer finishes in a few round trips.
func (m *Mux) admit(nc net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.handshaking) >= maxHandshakes {
		victim := pickEviction(maps.All(m.handshaking))
		delete(m.handshaking, victim)
		victim.Close()
	}
	m.acceptCount++
	from := origin{host: hostOf(nc), order: m.acceptCount}
	m.handshaking[nc] = from
	if !m.spawnLocked(func() { m.handshakeAccepted(nc, from) }) {
		delete(m.handshaking, nc)
		nc.Close()
	}
}

// handshakeAccepted runs the handshake of an accepted connection and registers it.
func (m *Mux) handshakeAccepted(nc net.Conn, from origin) {
	own := m.config.Identity()
	err := nc.SetDeadline(time.Now().Add(handshakeTimeout))
	var h hello
	var secured net.Conn
	if err == nil {
		secured, h, err = m.secureHandshake(nc, own)
	}
	if err == nil {
		err = nc.SetDeadline(time.Time{})
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.handshaking, nc)
	if err != nil {
		nc.Close()
		if !m.closed && !errors.Is(err, io.EOF) {
			m.logLimited("handshake failed", h.peer, h.class, nc, err)
		}
		return
	}
	c := m.newConn(secured, h.peer, own, h.class, false)
	c.from, c.instance = from, h.instance
	m.acceptedLocked(c)
}

// acceptedLocked registers an accepted connection. It replaces the peer's previous one of that
// class, which the peer must have abandoned, and triggers an immediate dial to the peer.
func (m *Mux) acceptedLocked(c *conn) {
	if c.class != probe && !m.closed {
		key := c.acceptedKey()
		if old := m.accepted[key]; old != nil {
			m.evictLocked(old, fmt.Errorf("replaced by a later connection of node %d", c.peer.Node))
		}
		m.accepted[key] = c
	}
	m.promoteLocked(c)
	m.makeRoomLocked(c)
	m.startLocked(c)
	if p := m.peers[c.peer.Node]; p != nil && c.class != probe && p.links[Control].conn == nil {
		m.wakeLocked(p)
	}
}

// makeRoomLocked closes an accepted connection of c's trust level if that level is at its limit.
// Registered peers have no limit.
func (m *Mux) makeRoomLocked(c *conn) {
	level := c.trust()
	if level == registered {
		return
	}
	peers := map[*conn]origin{}
	for other := range m.conns {
		if !other.dialed && other.trust() == level {
			peers[other] = other.from
		}
	}
	if len(peers) >= c.limits.connections {
		m.evictLocked(pickEviction(maps.All(peers)), errors.New("too many connections of nodes that the metadata does not know"))
	}
}

// evictLocked closes a connection and stops counting it at once.
func (m *Mux) evictLocked(c *conn, err error) {
	delete(m.conns, c)
	m.failSoon(c, err)
}
