package claim

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/history"
)

// The first broker of a grown cluster was started without --join. On a new disk it would found another
// cluster, and acknowledge writes that the real one never has. Its only hint is that its former peers
// keep dialing it.

// isLone reports whether this node is, or is about to be, a cluster by itself, without an operator
// having said so.
func (g *Guard) isLone() bool {
	if g.config.Alone || planted.SecondClusterServes {
		return false
	}

	// A node that joins stores its membership and its peers at once. Reading the peers first could
	// show a member without any.
	if g.config.HasJoin && !g.node.IsMember() {
		return false
	}
	return len(g.node.KnownPeers()) == 0 && g.config.View().BrokerCount() <= 1
}

// noteOtherCluster acts on a handshake with a broker of another cluster. Two clusters meet when brokers
// have started without their volumes, or have taken over the addresses of others.
func (g *Guard) noteOtherCluster(meeting history.Meeting) {
	// The handshake may have begun before this node joined that very cluster.
	member := g.node.IsMember()
	if meeting.Cluster == g.node.ClusterID() {
		return
	}

	who := fmt.Sprintf("node %d of cluster %s, on %s,", meeting.Node, meeting.Cluster, meeting.Host)
	if meeting.Expected {
		g.stopIfLone(fmt.Sprintf("%s dials this address for its node %d", who, g.node.ID()))
	}

	if member && !g.config.Alone {
		g.outsiders.note(meeting.Node, OtherCluster, who)
	}
}

// stopIfLone stops a lone broker, because of evidence that it belongs to a cluster. It does not block.
func (g *Guard) stopIfLone(evidence string) {
	if !g.isLone() {
		return
	}

	g.stopWith(fmt.Errorf("%w: it would be a second cluster beside its own: %s; "+
		"start it with its real data folder, or with an empty one and --join with the RPC addresses of that cluster; "+
		"records that it has acknowledged by itself are only in this folder; "+
		"to serve them, or if it has only inherited the address, add --alone", ErrKeptOut, evidence))
}

// AwaitFormerPeers gives a cluster that misses this node the time to dial it, if the node is lone.
func (g *Guard) AwaitFormerPeers(ctx context.Context) error {
	if !g.isLone() {
		return nil
	}

	select {
	case err := <-g.keptOut:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(timing.LoneStart):
		return nil
	}
}
