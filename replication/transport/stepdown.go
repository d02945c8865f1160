package transport

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
)

// Raft has a leader step down that hears of a later term in the answer to an AppendEntries,
// or has no contact with a majority for as long as its lease. In an idle group both are slow:
// there are few AppendEntries, and the lease must be longer than the time between two
// heartbeats. Clients would go on writing to a leader that was cut off, for as long. So the
// facade sees to both. It hands raft an empty AppendEntries of the leader's own term without
// sender, entries or commit index: that claims nothing, changes no term, and makes a leader,
// and nobody else, a follower, since a term has one leader at most.

// quorumLossTimeout is how long a leader goes on that cannot reach a majority. A connection that breaks
// is there again much sooner, if the other process lives.
const quorumLossTimeout = 1500 * time.Millisecond

// stepDownLocked ends the leadership of a term.
func (g *GroupTransport) stepDownLocked(term uint64, why string) {
	if g.isClosed || g.leading.term != term || g.leading.ctx.Err() != nil || !g.leads(term) {
		return
	}
	g.config.Logger.Debug("this replica gives up leading its group: "+why, "raft_group", g.config.Group.String(), "term", term)
	g.work.Go(func() {
		ctx, cancel := context.WithTimeout(g.ctx, g.config.VoteTimeout)
		defer cancel()
		request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}, Term: term}
		if _, err := g.deliver(ctx, raft.RPC{Command: request}); err != nil { // it has a lease, too
			g.config.Logger.Debug("raft was not told to step down", "raft_group", g.config.Group.String(), "err", err)
		}
	})
}

// checkMajorityLocked is called whenever a follower may have gone. If too few are left, and
// do not come back, the leader steps down.
func (g *GroupTransport) checkMajorityLocked() {
	if g.isClosed || g.awaitingMajority || g.hasMajorityLocked() {
		return
	}
	g.awaitingMajority = true
	g.work.Go(g.awaitMajority)
}

// awaitMajority steps down if there is no majority for a while.
func (g *GroupTransport) awaitMajority() {
	const looks = 5
	tick := time.NewTicker(quorumLossTimeout / looks)
	defer tick.Stop()
	for look := 1; ; look++ {
		select {
		case <-tick.C:
		case <-g.ctx.Done():
			return
		}
		g.mu.Lock()
		if g.hasMajorityLocked() {
			g.awaitingMajority = false
			g.mu.Unlock()
			return
		}
		if look >= looks {
			g.awaitingMajority = false
			g.stepDownLocked(g.leading.term, "it reaches no majority")
			g.mu.Unlock()
			return
		}
		g.mu.Unlock()
	}
}

// hasMajorityLocked reports whether the voters whose nodes are heard, and have not said that they
// have none, are a majority together with this replica. It is true of everybody but a leader.
func (g *GroupTransport) hasMajorityLocked() bool {
	instance := g.instance()
	if instance == nil || g.leading.ctx.Err() != nil || !g.leads(g.leading.term) {
		return true
	}
	voters, there := 0, 0
	for _, server := range instance.GetConfiguration().Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		p := g.replicas[server.ID]
		if server.ID == g.config.LocalID || p == nil || !p.unknown && g.reaches(p.node) {
			there++ // of one that was never called nothing is known
		}
	}
	return there > voters/2
}

// reaches reports whether a node is connected, and was heard lately.
func (g *GroupTransport) reaches(node metadata.NodeID) bool {
	return g.config.Network.Up(node) && g.config.Network.Silence(node) < silenceFloor
}
