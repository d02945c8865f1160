package host

import (
	"context"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// Reachable reports whether a broker can be reached, as far as was seen: it is
// connected, or no attempt to connect has ended yet. So a broker that has just
// started does not take its peers for dead before it has dialled them. One whose
// connection broke is unreachable until it answers again.
func (h *Host) Reachable(node metadata.NodeID) bool {
	if h.Up(node) {
		return true
	}
	status, known := h.mux.Status(node)
	return !known || status.Up || status.Err == nil
}

// Missed reports whether a broker has ended or fallen silent, as seen from here: what it
// leads is about to get another leader. It is said sooner than that it is not Reachable,
// and taken back as soon as it is heard. This broker misses itself never.
func (h *Host) Missed(node metadata.NodeID) bool {
	return node != h.node.ID() && h.mux.Verdict(node) != transport.Present
}

// meetPatience is how long a new node waits for connections to brokers that may be down.
const meetPatience = time.Second

// meetPeers waits, in a node's first start, until it is connected to all brokers, and looks at each
// tick. Founders dial each other before both have joined, and are not Reachable while those connections
// are made anew: a topic created in that moment would be placed without them, for good.
func (h *Host) meetPeers(ctx context.Context, tick <-chan time.Time) error {
	if h.node.Starts() > 1 {
		return nil
	}
	patience := time.After(meetPatience)
	for b := range h.meta.View().Brokers() {
		for b.Node != h.node.ID() && !h.mux.Lasting(b.Node) {
			select {
			case <-tick:
			case <-patience:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}
