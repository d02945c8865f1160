package transport

import (
	"bufio"
	"errors"
	"fmt"
	"iter"
	"net"
	"os"
	"time"
)

// trustLevel says how much is known about a peer, which limits what the peer may cost. Without
// TLS anybody may connect, but an unknown peer cannot take the resources that members need.
//
//	level         who                               connections   request body  memory
//	(handshaking) has not finished its handshake    128, for 5 s  none          512 bytes
//	anonymous     names no cluster (or we know      64            256 KiB       32 KiB
//	              none), or calls an address
//	unregistered  names our cluster, but its        96            MaxFrame      4 MiB
//	              incarnation is not in the metadata
//	registered    its incarnation is in the         1 per class   MaxFrame      PeerMemory
//	              metadata
//
// A peer that names our cluster also sends its history in the handshake, of 37 KiB at most.
//
// Memory is what one connection's requests may hold while they are handled (Config.PeerMemory).
// While bodies arrive, each connection may hold unbudgetedBody. Larger bodies share a budget with
// the connections of the same class and level, so an append never waits for an unregistered peer or
// a segment file, nor a vote for an append. A connection receives one body at a time and is closed
// if that is too slow, so the budget always frees up.
//
// When a connection limit is reached, the host with the most connections loses its oldest. So a
// flood closes its own connections first, and never those of members, which these limits do not
// count.
type trustLevel uint8

const (
	anonymous trustLevel = iota
	unregistered
	registered
)

const (
	// maxHandshakes is how many accepted connections may be in their handshake.
	maxHandshakes = 128
	// maxAnonymous and maxUnregistered bound the accepted connections at those levels. 96 is three
	// classes for 32 nodes: a node that has joined but not caught up knows no peer's incarnation.
	maxAnonymous    = 64
	maxUnregistered = 96

	// anonymousFrame is the largest body sent to or from an anonymous peer. The start-up messages
	// of package replication fit within it.
	anonymousFrame = 256 << 10
	// anonymousMemory is Config.PeerMemory for an anonymous peer: eight requests.
	anonymousMemory = 8 * requestOverhead
	// unregisteredMemory caps Config.PeerMemory for an unregistered peer.
	unregisteredMemory = 4 << 20

	// memberRecvBodies and unregisteredRecvBodies are how many bodies of the maximum size may
	// arrive concurrently in one class.
	memberRecvBodies       = 2
	unregisteredRecvBodies = 1

	// recvGrace and minRecvRate bound how long a body above unbudgetedBody may take to arrive:
	// recvGrace, plus one second per minRecvRate bytes.
	recvGrace   = 30 * time.Second
	minRecvRate = 256 << 10
)

// limits is what a connection may cost.
type limits struct {
	frame       int   // largest body in bytes, in both directions
	memory      int64 // of requests being handled and of responses, in bytes
	connections int   // most connections at this trust level
}

// limitsOf returns the limits for connections at a trust level.
func (m *Mux) limitsOf(s trustLevel) limits {
	frame, memory := m.config.MaxFrame, m.config.PeerMemory
	switch s {
	case anonymous:
		return limits{frame: min(frame, anonymousFrame), memory: min(memory, anonymousMemory), connections: maxAnonymous}
	case unregistered:
		return limits{frame: frame, memory: min(memory, unregisteredMemory), connections: maxUnregistered}
	}
	return limits{frame: frame, memory: memory}
}

// handshakeTrust returns the trust level that a handshake establishes. It is the same on both
// sides.
func handshakeTrust(own Identity, peer Peer, class Class) trustLevel {
	if class == probe || own.Cluster == "" || peer.Cluster == "" {
		return anonymous
	}
	return unregistered // a different cluster would have been rejected
}

// trust returns the current trust level of an accepted connection's peer.
func (c *conn) trust() trustLevel {
	if c.member.Load() {
		return registered
	}
	return handshakeTrust(c.own, c.peer, c.class)
}

// promoteLocked makes an unregistered peer registered, if the metadata has its incarnation.
func (m *Mux) promoteLocked(c *conn) {
	if c.dialed || c.trust() != unregistered || m.current[c.peer.Node] != c.peer.Incarnation {
		return
	}
	c.member.Store(true)
	c.budget.raise(m.limitsOf(registered).memory)
}

// tooLarge returns the error for a request that would make the peer close the connection. If the
// only reason is that the two do not know each other's cluster yet, it counts as not sent: the
// connection is redialed once both do.
func (c *conn) tooLarge(size int64) error {
	err := fmt.Errorf("%w: a request of %d bytes to a node that names no cluster", ErrTooLarge, size)
	if c.class == probe {
		return err
	}
	return downError(err)
}

// recvBudgets holds the memory budgets for incoming bodies above unbudgetedBody, by class.
type recvBudgets struct{ members, unregistered [classes]*Budget }

// newRecvBudgets returns the budgets for bodies of at most maxFrame bytes.
func newRecvBudgets(maxFrame int) recvBudgets {
	var r recvBudgets
	for class := range classes {
		r.members[class] = NewBudget(memberRecvBodies * int64(maxFrame))
		r.unregistered[class] = NewBudget(unregisteredRecvBodies * int64(maxFrame))
	}
	return r
}

// of returns the budget for a connection's bodies above unbudgetedBody.
func (r *recvBudgets) of(c *conn) *Budget {
	if c.member.Load() {
		return r.members[c.class]
	}
	return r.unregistered[c.class]
}

// receiveBody reads the body of a request. Beyond unbudgetedBody it waits for all the memory that
// it will need at once, because two readers that each held a part could deadlock. The wait depends
// only on other bodies in transit, which have a deadline.
func (c *conn) receiveBody(r *bufio.Reader, h frameHeader) ([]byte, error) {
	size := int64(h.length)
	var shared *Budget // once claimed
	claim := func() error {
		from := c.mux.recvBudgets.of(c)
		if err := c.wait(from, size); err != nil {
			return err
		}
		shared = from
		return c.net.SetReadDeadline(time.Now().Add(recvGrace + time.Duration(size)*time.Second/minRecvRate))
	}
	body, err := readBody(r, h, claim)
	if shared == nil {
		return body, err
	}
	shared.Release(size)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("a request of %d bytes comes too slowly: %w", size, err)
	}
	if err != nil {
		return nil, err
	}
	return body, c.net.SetReadDeadline(time.Time{})
}

// wait acquires n bytes from a budget. It fails only if the connection ends.
func (c *conn) wait(b *Budget, n int64) error {
	c.stalled.Store(true)
	ok := b.acquire(n, c.done)
	c.noteHeard() // before stalled is cleared: the wait was not silence
	c.stalled.Store(false)
	if !ok {
		return c.err
	}
	return nil
}

// origin is where an accepted connection came from.
type origin struct {
	host  string
	order uint64 // of arrival, from 1
}

// hostOf returns the host of a connection's other end.
func hostOf(nc net.Conn) string {
	address := nc.RemoteAddr()
	if address == nil {
		return ""
	}
	host, _, err := net.SplitHostPort(address.String())
	if err != nil {
		return address.String()
	}
	return host
}

// pickEviction returns the connection to close for a new one: the oldest of the host that has the
// most.
func pickEviction[K any](all iter.Seq2[K, origin]) (victim K) {
	held := map[string]int{}
	for _, e := range all {
		held[e.host]++
	}
	var worst origin
	for k, e := range all {
		more := held[e.host] - held[worst.host]
		if worst == (origin{}) || more > 0 || (more == 0 && e.order < worst.order) {
			victim, worst = k, e
		}
	}
	return victim
}
