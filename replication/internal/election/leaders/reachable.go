package leaders

import (
	"context"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// connectTimeout is how long a new node waits for connections to brokers that may be down.
const connectTimeout = time.Second

// Up reports whether a broker is connected. This node always is.
func (t *Tracker) Up(node metadata.NodeID) bool {
	return node == t.config.Node || t.config.Peers.Up(node)
}

// Reachable reports whether a broker is connected, or no attempt to connect to it has ended yet. A
// broker that has just started thus does not take its peers for dead before it has dialed them. A
// broker whose connection broke, or that is silent to the first attempt, is unreachable until it
// responds.
func (t *Tracker) Reachable(node metadata.NodeID) bool {
	if t.Up(node) {
		return true
	}
	status, known := t.config.Peers.Status(node)
	if status.Up {
		// The connection has just been made, or leads to a process that is not the broker.
		return t.Up(node)
	}
	return !known || status.Err == nil && !t.Missed(node)
}

// Missed reports whether this node suspects that a broker has exited or gone silent, so that its
// partitions are about to get new leaders. It turns true before Up turns false, and false as
// soon as the broker is heard again. It is never true for this node.
func (t *Tracker) Missed(node metadata.NodeID) bool {
	return node != t.config.Node && t.config.Peers.Liveness(node) != transport.Present
}

// AwaitPeers waits until this node has lasting connections to all brokers of the view, for at most
// connectTimeout, and checks at each tick. A node calls it in its first start. Bootstrap brokers
// dial each other before both have joined, and are not Reachable while they replace those
// connections. A topic created in that moment would be placed without them, permanently.
func (t *Tracker) AwaitPeers(ctx context.Context, view *metadata.View, tick <-chan time.Time) error {
	timeout := time.After(connectTimeout)
	for b := range view.Brokers() {
		for b.Node != t.config.Node && !t.config.Peers.Lasting(b.Node) {
			select {
			case <-tick:
			case <-timeout:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}
