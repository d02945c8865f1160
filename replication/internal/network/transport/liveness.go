package transport

import (
	"math"
	"sync"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/rules/oserr"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/metadata"
)

// Liveness is a mux's view of another node's process
// (docs/internals/failover.md#failure-detection). It is only one node's view: a link may be broken
// while the node is fine, so no leader may be deposed on it before other nodes are asked.
type Liveness uint8

const (
	// Present means that the node was heard from recently, or has not been known long enough to be
	// missed.
	Present Liveness = iota
	// Gone means that the process has ended: its connections broke, and its address refuses
	// connections.
	Gone
	// Silent means that nothing has arrived on any control connection for unusually long, and for
	// at least a second. The machine or a link is down, or the process is stopped.
	Silent
)

// String returns the name used in logs.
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
	// silenceDeviations is how many mean deviations a gap between frames may exceed the mean before
	// it counts as silence.
	silenceDeviations = 8
	// gapWeight is the weight of the past in mean and deviation: the last
	// one and a half seconds of pings count most.
	gapWeight = 16
)

// arrivalTimes tracks when a node was heard from on its control connections, in both directions. It
// outlives the connections. Silence is measured in awake time (Mux.Awake): a process that was stopped
// has pings waiting to be read, and must not declare its peers dead before it reads them.
type arrivalTimes struct {
	mu        sync.Mutex
	heard     time.Duration // in mux time
	awake     time.Duration // the same moment, in awake time
	mean, dev time.Duration // of the gaps between frames, as RFC 6298 smooths round trips
}

// record notes that bytes arrived. Three kinds of gap are left out of the statistics. One shorter
// than half a ping interval is within a burst, and says nothing about the next. One in which this
// process was itself stopped is not the peer's. And one after which the node counted as silent was
// a fault: otherwise a node that pauses repeatedly would raise the threshold each time, and be
// detected later and later.
func (p *arrivalTimes) record(now, awake time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	gap := now - p.heard
	stopped := gap > awake-p.awake+2*timing.Ping
	if gap >= timing.Ping/2 && !stopped && !p.silentLocked(awake) {
		p.dev += ((gap - p.mean).Abs() - p.dev) / gapWeight
		p.mean += (gap - p.mean) / gapWeight
	}
	p.heard, p.awake = now, awake
}

// silent reports whether the node's silence exceeds its threshold.
func (p *arrivalTimes) silent(awake time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.silentLocked(awake)
}

// silence returns how long nothing was heard of the node.
func (p *arrivalTimes) silence(awake time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return awake - p.awake
}

func (p *arrivalTimes) silentLocked(awake time.Duration) bool {
	limit := min(max(timing.Silence, p.mean+silenceDeviations*p.dev), timing.Disconnect)
	return awake-p.awake > limit
}

// newArrivalTimes starts tracking a node. Its silence counts from now.
func (m *Mux) newArrivalTimes() *arrivalTimes {
	return &arrivalTimes{heard: m.now(), awake: m.awake.Elapsed(), mean: timing.Ping}
}

// listenLocked makes a control connection count toward its node's liveness. That of a node without
// a cluster does not count: its disk is empty, so its replicas are gone.
func (m *Mux) listenLocked(c *conn) {
	if p := m.peers[c.peer.Node]; p != nil && c.class == Control && c.peer.Cluster != "" {
		c.arrivals.Store(p.arrivals)
	}
}

// Liveness returns this mux's view of a node. A node without an address is Present.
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

// Silence returns how long nothing has arrived from a node on any control connection, in awake
// time. It is infinite for a node without an address.
func (m *Mux) Silence(node metadata.NodeID) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[node]
	if p == nil {
		return math.MaxInt64
	}
	return p.arrivals.silence(m.awake.Elapsed())
}

// Suspects returns the nodes that are not Present. WatchPeers signals changes.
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

// updateAllLiveness updates every peer. It runs once per timing.Ping.
func (m *Mux) updateAllLiveness() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		m.updateLivenessLocked(p)
	}
}

// updateLivenessLocked updates a peer's liveness, and notifies the watchers of a change.
func (m *Mux) updateLivenessLocked(p *peer) {
	if v := m.livenessLocked(p); v != p.liveness {
		p.liveness = v
		m.notifyLocked()
	}
}

// livenessLocked considers both directions: a node with a wrong address, or after a firewall,
// refuses our dials but is still heard from.
func (m *Mux) livenessLocked(p *peer) Liveness {
	connected := false
	for c := range m.conns {
		if c.arrivals.Load() != p.arrivals {
			continue
		}
		if c.stalled.Load() {
			return Present // we are the side that is not reading
		}
		connected = true
	}
	switch {
	case !connected && isRefused(p.links[Control].err):
		return Gone
	case p.arrivals.silent(m.awake.Elapsed()):
		return Silent
	}
	return Present
}

// isRefused reports whether a dial failed because nothing listens at the address.
func isRefused(err error) bool {
	return oserr.Is(err, syscall.ECONNREFUSED)
}
