package monitor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	// probeBytes exceeds a jumbo frame, so a probe fills a packet of any usual MTU. Pings do not.
	probeBytes = 9 << 10
	// probeTimeout bounds one probe.
	probeTimeout = 10 * time.Second
)

// padding is the body of every probe.
var padding [probeBytes]byte

// linkProbes sends large frames on the connections that carry records. It is safe for concurrent use.
type linkProbes struct {
	peers Peers

	mu       sync.Mutex
	answered map[metadata.NodeID]time.Time // when each peer last answered, or was first probed
}

func newLinkProbes(peers Peers) *linkProbes {
	return &linkProbes{peers: peers, answered: map[metadata.NodeID]time.Time{}}
}

// follow sets the peers that are expected to answer.
func (l *linkProbes) follow(peers []metadata.NodeID) {
	l.mu.Lock()
	defer l.mu.Unlock()

	maps.DeleteFunc(l.answered, func(node metadata.NodeID, _ time.Time) bool { return !slices.Contains(peers, node) })
	for _, peer := range peers {
		if l.answered[peer].IsZero() {
			l.answered[peer] = time.Now()
		}
	}
}

// probe sends a peer one large frame, and waits for the answer.
func (l *linkProbes) probe(ctx context.Context, peer metadata.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	// An early release refuses the method, which shows just as well that the frame has arrived.
	_, err := l.peers.Call(ctx, peer, transport.Bulk, transport.MethodLinkProbe, padding[:])
	if err != nil && !errors.As(err, new(*transport.RemoteError)) {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.answered[peer] = time.Now()
}

// unreached returns the peers that have not answered lately.
func (l *linkProbes) unreached() (nodes []metadata.NodeID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for node, at := range l.answered {
		if time.Since(at) > timing.LinkFailure {
			nodes = append(nodes, node)
		}
	}
	return nodes
}
