package transport

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/base/timing"
)

// The timing of connection monitoring.
// idlePings is the factor by which other connections are pinged less often, and may be silent
// for longer. They are monitored only in case a single connection breaks silently.
const idlePings = 10

// errSilent is why connections of a silent peer are closed.
var errSilent = errors.New("peer is silent")

// errOutdated is why connections are closed that were made under an identity that is no longer
// ours.
var errOutdated = errors.New("made before the cluster id was known")

// closeOutdated does before a dial what watch would do at its next tick. A node that has just
// joined a cluster dials at once, and its peers must redial their own connections before they admit
// it.
func (m *Mux) closeOutdated() {
	m.mu.Lock()
	conns := slices.Collect(maps.Keys(m.conns))
	m.mu.Unlock()
	own := m.config.Identity() // after the list, so that it is no older than any of theirs
	for _, c := range conns {
		if c.class != probe && c.own != own {
			c.fail(errOutdated)
		}
	}
}

// watch is the goroutine that pings peers, closes connections to silent ones and
// those made under an identity that is no longer ours.
func (m *Mux) watch() {
	ticker := time.NewTicker(timing.Ping)
	defer ticker.Stop()
	m.awake.Skip() // Nobody was listening before Start.
	readersRan := runQueueServed()
	for tick := 0; ; tick++ {
		var due time.Time
		select {
		case due = <-ticker.C:
		case <-m.ctx.Done():
			return
		}

		select {
		case <-readersRan:
			m.awake.Tick(due)
			readersRan = runQueueServed()
		default:
			// Pings may have arrived whose reader still waits for a processor.
			m.awake.Skip()
		}

		m.updateAllLiveness()
		own := m.config.Identity()
		m.mu.Lock()
		conns := make([]*conn, 0, len(m.conns))
		for c := range m.conns {
			conns = append(conns, c)
		}
		m.mu.Unlock()
		for _, c := range conns {
			m.inspect(c, own, tick)
		}
	}
}

// inspect pings one connection, or closes it if it is silent or outdated.
func (m *Mux) inspect(c *conn, own Identity, tick int) {
	limit, urgent := timing.Disconnect, c.class == Control
	if !urgent {
		limit *= idlePings
	}
	silence := c.silence()
	switch unfit := m.config.TLS.Recheck(c.net); {
	case unfit != nil:
		m.logLimited("connection closed", c.peer, c.class, c.net, unfit)
		c.fail(asRefusal(unfit, own))
	case c.own != own:
		c.fail(errOutdated)
	case silence > limit && urgent:
		m.closePeer(c.peer, fmt.Errorf("%w for %v", errSilent, silence.Round(time.Millisecond)))
	case silence > limit:
		c.fail(fmt.Errorf("%w for %v", errSilent, silence.Round(time.Millisecond)))
	case urgent || tick%idlePings == 0:
		c.ping()
	}
}

// closePeer closes every connection with a peer, in both directions.
func (m *Mux) closePeer(p Peer, err error) {
	m.mu.Lock()
	var conns []*conn
	for c := range m.conns {
		if c.peer == p { // the cluster must match too: an anonymous peer closes no member's
			conns = append(conns, c)
		}
	}
	m.mu.Unlock()
	m.config.Logger.Warn("peer is silent; its connections are closed", "peer", int32(p.Node), "err", err)
	for _, c := range conns {
		c.fail(err)
	}
}

// logInterval is how often one kind of problem with one peer is logged.
const logInterval = time.Minute

// maxLogKeys bounds what the limiter remembers.
const maxLogKeys = 1024

// logLimiter rate-limits log messages by key.
type logLimiter struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// allow reports whether key was not allowed within the last interval.
func (n *logLimiter) allow(key string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	if t, ok := n.last[key]; ok && now.Sub(t) < logInterval {
		return false
	}
	if n.last == nil || len(n.last) >= maxLogKeys {
		n.last = map[string]time.Time{}
	}
	n.last[key] = now
	return true
}

// logLimited logs a problem with a peer, or with a host whose node is unknown, at most once a
// minute for each peer and kind.
func (m *Mux) logLimited(what string, p Peer, class Class, nc net.Conn, err error) {
	address := ""
	if nc != nil && nc.RemoteAddr() != nil {
		address = nc.RemoteAddr().String()
	}
	if p.Incarnation == 0 { // no identity known: hosts are told apart by address
		p.Node = anyNode
	}
	host, _, splitErr := net.SplitHostPort(address)
	if splitErr != nil {
		host = address
	}
	if failure := tlsFailure(err); failure != nil {
		what, err = what+": "+failure.Kind, failure
	}
	kind := what
	var refused *RefusedError
	if errors.As(err, &refused) {
		kind += " " + refused.Reason.String()
	}
	if !m.logLimit.allow(fmt.Sprintf("%s/%d/%s", kind, p.Node, host)) {
		return
	}
	m.config.Logger.Warn("transport: "+what, "peer", int32(p.Node), "class", class.String(), "remote", address, "err", err)
}
