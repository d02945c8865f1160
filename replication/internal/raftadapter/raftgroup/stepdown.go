package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/metadata"
)

// Raft makes a leader step down when an AppendEntries response shows a later term, or when it has
// no contact with a majority for the length of its lease. Both are slow in an idle group: there are
// few AppendEntries, and the lease must exceed the time between two heartbeats. Clients would keep
// writing to a partitioned leader for that long. So the transport detects both cases itself. It
// hands raft an empty AppendEntries of the leader's own term, without sender, entries or commit
// index. That claims nothing and changes no term. It turns a leader into a follower and affects no
// other role, because a term has at most one leader.

// stepDownLocked ends the leadership of a term.
func (g *Transport) stepDownLocked(term uint64, why string) {
	if g.isClosed || g.leading.term != term || g.leading.ctx.Err() != nil || !g.leads(term) {
		return
	}
	g.config.Logger.Debug("this replica gives up leading its group: "+why, "raft_group", g.config.Group.String(), "term", term)
	g.work.Go(func() {
		ctx, cancel := context.WithTimeout(g.ctx, g.config.VoteTimeout)
		defer cancel()
		request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}, Term: term}
		if _, err := g.deliver(ctx, raft.RPC{Command: request}); err != nil {
			// Its lease will expire anyway.
			g.config.Logger.Debug("raft was not told to step down", "raft_group", g.config.Group.String(), "err", err)
		}
	})
}

// checkMajorityLocked is called whenever a follower may have become unavailable. If too few remain,
// and they do not return, the leader steps down.
func (g *Transport) checkMajorityLocked() {
	if g.isClosed || g.awaitingMajority || g.hasMajorityLocked() {
		return
	}
	g.awaitingMajority = true
	g.work.Go(g.awaitMajority)
}

// awaitMajority steps down if there is no majority for a while.
func (g *Transport) awaitMajority() {
	const looks = 5
	tick := time.NewTicker(timing.QuorumLoss / looks)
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

// hasMajorityLocked reports whether this replica forms a majority with the voters whose nodes are
// reachable and have not denied having a replica. It is always true on a replica that does not
// lead.
func (g *Transport) hasMajorityLocked() bool {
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
			there++ // a replica that was never called is assumed present
		}
	}
	return there > voters/2
}

// reaches reports whether a node is connected, and was heard lately.
func (g *Transport) reaches(node metadata.NodeID) bool {
	return g.config.Network.Up(node) && g.config.Network.Silence(node) < timing.Silence
}
