package transport

import (
	"errors"
	"math"
	"sync"
	"syscall"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

// Liveness is what a mux has seen of another node's process
// (docs/internals/failover.md#failure-detection). It is one node's view: a link may be broken and
// the node be well, so that nobody may be deposed for it before others were asked.
type Liveness uint8

const (
	// Present is a node that is heard, or was until a moment ago, or that this mux
	// has not known for long enough to miss.
	Present Liveness = iota
	// Gone is a process that has ended: its connections broke, and nobody listens
	// at its address.
	Gone
	// Silent is a node of which nothing was heard on any control connection for
	// longer than its frames usually take, and for a second at least: a machine or
	// a link that is down, or a process that is stopped.
	Silent
)

// String names the verdict in logs.
func (v Liveness) String() string {
	switch v {
	case Present:
		return "present"
	case Gone:
		return "gone"
	case Silent:
		return "silent"
	}
	return "unknown"
}

const (
	// silenceFloor is the least silence after which a node counts as silent: ten
	// pings that did not come.
	silenceFloor = time.Second
	// silenceDeviations is how many mean deviations above their mean the gaps
	// between frames are still no silence.
	silenceDeviations = 8
	// gapWeight is the weight of the past in mean and deviation: the last
	// one and a half seconds of pings count most.
	gapWeight = 16
)

// arrivalTimes is when a node was heard on its control connections, in both directions.
// It outlives them. Silence is measured in awake time, see Mux.awake.
type arrivalTimes struct {
	mu        sync.Mutex
	heard     time.Duration // in mux time
	awake     time.Duration // the same moment, in awake time
	mean, dev time.Duration // of the gaps between frames, as RFC 6298 smooths round trips
}

// record notes that bytes came. What comes within half a ping of the last is of the
// same burst, and says nothing about how long the next one takes. Nor do two other
// gaps: one in which this process was stopped itself, and one after which the node
// counted as silent. That was a fault; a node that is paused again and again would
// teach patience with each, and be missed later each time.
func (p *arrivalTimes) record(now, awake time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	gap := now - p.heard
	stopped := gap > awake-p.awake+2*pingInterval
	if gap >= pingInterval/2 && !stopped && !p.silentLocked(awake) {
		p.dev += ((gap - p.mean).Abs() - p.dev) / gapWeight
		p.mean += (gap - p.mean) / gapWeight
	}
	p.heard, p.awake = now, awake
}

// silent reports whether the node has missed its time.
func (p *arrivalTimes) silent(awake time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.silentLocked(awake)
}

// silence is how long nothing was heard of the node.
func (p *arrivalTimes) silence(awake time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return awake - p.awake
}

func (p *arrivalTimes) silentLocked(awake time.Duration) bool {
	limit := min(max(silenceFloor, p.mean+silenceDeviations*p.dev), silenceLimit)
	return awake-p.awake > limit
}

// advanceAwake advances the awake clock: the time in which this process could have heard
// anybody. A process that was stopped, or got no processor, for a minute finds
// pings to read afterwards, and must not take its peers for dead before it has
// read them: that minute counts as two pings.
func (m *Mux) advanceAwake(elapsed time.Duration) {
	m.awake.Add(int64(min(elapsed, 2*pingInterval)))
}

// newArrivalTimes begins to listen for a node; what it does not say counts from now on.
func (m *Mux) newArrivalTimes() *arrivalTimes {
	return &arrivalTimes{heard: m.now(), awake: time.Duration(m.awake.Load()), mean: pingInterval}
}

// listenLocked has a control connection count for its node. One of a node that
// names no cluster does not: its disk is empty, so whatever ran on it is gone.
func (m *Mux) listenLocked(c *conn) {
	if p := m.peers[c.peer.Node]; p != nil && c.class == Control && c.peer.Cluster != "" {
		c.arrivals.Store(p.arrivals)
	}
}

// Liveness is what this mux has seen of a node; Present for one without an address.
func (m *Mux) Liveness(node metadata.NodeID) Liveness {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[node]
	if p == nil {
		return Present
	}
	m.updateLivenessLocked(p)
	return p.liveness
}

// Silence is how long nothing was heard of a node on any control connection, in awake
// time; for ever for one without an address.
func (m *Mux) Silence(node metadata.NodeID) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[node]
	if p == nil {
		return math.MaxInt64
	}
	return p.arrivals.silence(time.Duration(m.awake.Load()))
}

// Suspects are the nodes that are not Present. WatchPeers tells when they change.
func (m *Mux) Suspects() []metadata.NodeID {
	m.mu.Lock()
	defer m.mu.Unlock()
	var nodes []metadata.NodeID
	for node, p := range m.peers {
		if p.liveness != Present {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// updateAllLiveness looks at every peer, each pingInterval.
func (m *Mux) updateAllLiveness() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		m.updateLivenessLocked(p)
	}
}

// updateLivenessLocked looks at a peer and tells the watchers of a new verdict.
func (m *Mux) updateLivenessLocked(p *peer) {
	if v := m.livenessLocked(p); v != p.liveness {
		p.liveness = v
		m.notifyLocked()
	}
}

// livenessLocked looks at both directions: a node whose address is wrong, or is
// behind a firewall, refuses us, and is heard all the same.
func (m *Mux) livenessLocked(p *peer) Liveness {
	connected := false
	for c := range m.conns {
		if c.arrivals.Load() != p.arrivals {
			continue
		}
		if c.stalled.Load() {
			return Present // it is we who do not read
		}
		connected = true
	}
	switch {
	case !connected && isRefused(p.links[Control].err):
		return Gone
	case p.arrivals.silent(time.Duration(m.awake.Load())):
		return Silent
	}
	return Present
}

// wsaConnectionRefused is the error of Windows, for which package syscall has no name.
const wsaConnectionRefused = syscall.Errno(10061)

// isRefused reports whether a dial failed because nobody listens.
func isRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, wsaConnectionRefused)
}
