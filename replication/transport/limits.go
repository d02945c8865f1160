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

// What a peer may cost depends on what is known of it. The port authenticates
// nobody, but it does not lend a stranger what a member needs.
//
//	standing    who                                    connections    body of a request  memory
//	stranger    has not finished its handshake         128, for 5 s   none               512 bytes
//	newcomer    names no cluster (or we know none),    64             256 KiB            32 KiB
//	            or calls an address
//	claimant    names our cluster, but the metadata    96             MaxFrame           4 MiB
//	            does not know its incarnation
//	registered  its incarnation is in the metadata     1 a class      MaxFrame           PeerMemory
//
// Memory is what one connection's requests may hold while they are handled
// (Config.PeerMemory). While bodies arrive, each connection may hold unbudgetedBody,
// and what is larger shares a budget with the connections of the same class and
// standing: an append never waits for a claimant or a segment file, nor a vote for
// an append. One connection has one body under way, and one that is too slow is
// closed, so the budget comes round.
//
// When a limit of connections is reached, the host that has most of them loses its
// oldest: a flood closes its own connections first, and never those of members,
// which nothing here counts.
type trustLevel uint8

const (
	anonymous trustLevel = iota
	unregistered
	registered
)

const (
	// maxHandshakes is how many accepted connections may be in their handshake.
	maxHandshakes = 128
	// maxAnonymous and maxUnregistered are how many accepted connections of them may
	// stand. 96 are three classes of 32 nodes: a node that has joined and has not
	// caught up knows nobody's incarnation.
	maxAnonymous    = 64
	maxUnregistered = 96

	// anonymousFrame is the largest body that a newcomer and we may send each
	// other; package replication's introductions are at most as long.
	anonymousFrame = 256 << 10
	// anonymousMemory is Config.PeerMemory of a newcomer: eight requests.
	anonymousMemory = 8 * requestOverhead
	// unregisteredMemory is Config.PeerMemory of a claimant, if that is not less.
	unregisteredMemory = 4 << 20

	// memberRecvBodies and unregisteredRecvBodies are how many bodies of the largest size
	// may arrive at the same time in one class.
	memberRecvBodies       = 2
	unregisteredRecvBodies = 1

	// recvGrace and minRecvRate bound how long a body above unbudgetedBody may take
	// to arrive: so long, and a second for so many bytes.
	recvGrace   = 30 * time.Second
	minRecvRate = 256 << 10
)

// limits is what a connection may cost.
type limits struct {
	frame       int   // largest body in bytes, in both directions
	memory      int64 // of requests being handled and of answers, in bytes
	connections int   // of this standing that may stand
}

// limitsOf is what connections of a standing may cost.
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

// handshakeTrust is the standing that a handshake gives, the same on both sides.
func handshakeTrust(own Identity, peer Peer, class Class) trustLevel {
	if class == probe || own.Cluster == "" || peer.Cluster == "" {
		return anonymous
	}
	return unregistered // else the handshake would have been refused
}

// trust is what is known of an accepted connection's peer by now.
func (c *conn) trust() trustLevel {
	if c.member.Load() {
		return registered
	}
	return handshakeTrust(c.own, c.peer, c.class)
}

// promoteLocked makes a claimant whose incarnation the metadata has a member.
func (m *Mux) promoteLocked(c *conn) {
	if c.dialed || c.trust() != unregistered || m.current[c.peer.Node] != c.peer.Incarnation {
		return
	}
	c.member.Store(true)
	c.budget.raise(m.limitsOf(registered).memory)
}

// tooLarge is the error of a request that the peer would close the connection for.
// One that only our not knowing each other's cluster yet forbids counts as not
// sent: the connection is made anew once both do.
func (c *conn) tooLarge(size int64) error {
	err := fmt.Errorf("%w: a request of %d bytes to a node that names no cluster", ErrTooLarge, size)
	if c.class == probe {
		return err
	}
	return downError(err)
}

// recvBudgets are the budgets of the bodies above unbudgetedBody that arrive, by class.
type recvBudgets struct{ members, unregistered [classes]*budget }

// newRecvBudgets is the budgets for bodies of at most maxFrame bytes.
func newRecvBudgets(maxFrame int) recvBudgets {
	var r recvBudgets
	for class := range classes {
		r.members[class] = newBudget(memberRecvBodies * int64(maxFrame))
		r.unregistered[class] = newBudget(unregisteredRecvBodies * int64(maxFrame))
	}
	return r
}

// of is the budget of a connection that takes bodies above unbudgetedBody.
func (r *recvBudgets) of(c *conn) *budget {
	if c.member.Load() {
		return r.members[c.class]
	}
	return r.unregistered[c.class]
}

// receiveBody reads the body of a request. Beyond unbudgetedBody it waits for all the
// memory it will need, not for a part: two that held parts could wait for each
// other. What it waits for depends on nothing but bytes on their way, and those
// that hold it up must come in time.
func (c *conn) receiveBody(r *bufio.Reader, h frameHeader) ([]byte, error) {
	size := int64(h.length)
	var shared *budget // once claimed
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
	shared.release(size)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("a request of %d bytes comes too slowly: %w", size, err)
	}
	if err != nil {
		return nil, err
	}
	return body, c.net.SetReadDeadline(time.Time{})
}

// wait takes n bytes of a budget; its error is that of a connection which ended.
func (c *conn) wait(b *budget, n int64) error {
	c.stalled.Store(true)
	ok := b.acquire(n, c.done)
	c.noteHeard() // before stalled falls: the wait was not silence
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

// hostOf is the host of a connection's other end.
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

// pickEviction picks the connection that is closed for a new one: the oldest of the
// host that has most of them.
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
