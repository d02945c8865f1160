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

// lonely is how long a leader goes on that cannot reach a majority. A connection that breaks
// is there again much sooner, if the other process lives.
const lonely = 1500 * time.Millisecond

// stepDownLocked ends the leadership of a term.
func (f *Facade) stepDownLocked(term uint64, why string) {
	if f.isClosed || f.reign.term != term || f.reign.ctx.Err() != nil || !f.leads(term) {
		return
	}
	f.config.Logger.Debug("this replica gives up leading its group: "+why, "raft_group", f.config.Group.String(), "term", term)
	f.work.Go(func() {
		ctx, cancel := context.WithTimeout(f.ctx, f.config.VoteTimeout)
		defer cancel()
		request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}, Term: term}
		if _, err := f.deliver(ctx, raft.RPC{Command: request}); err != nil { // it has a lease, too
			f.config.Logger.Debug("raft was not told to step down", "raft_group", f.config.Group.String(), "err", err)
		}
	})
}

// checkMajorityLocked is called whenever a follower may have gone. If too few are left, and
// do not come back, the leader steps down.
func (f *Facade) checkMajorityLocked() {
	if f.isClosed || f.forsaken || f.hasMajorityLocked() {
		return
	}
	f.forsaken = true
	f.work.Go(f.awaitMajority)
}

// awaitMajority steps down if there is no majority for a while.
func (f *Facade) awaitMajority() {
	const looks = 5
	tick := time.NewTicker(lonely / looks)
	defer tick.Stop()
	for look := 1; ; look++ {
		select {
		case <-tick.C:
		case <-f.ctx.Done():
			return
		}
		f.mu.Lock()
		if f.hasMajorityLocked() {
			f.forsaken = false
			f.mu.Unlock()
			return
		}
		if look >= looks {
			f.forsaken = false
			f.stepDownLocked(f.reign.term, "it reaches no majority")
			f.mu.Unlock()
			return
		}
		f.mu.Unlock()
	}
}

// hasMajorityLocked reports whether the voters whose nodes are heard, and have not said that they
// have none, are a majority together with this replica. It is true of everybody but a leader.
func (f *Facade) hasMajorityLocked() bool {
	instance := f.instance()
	if instance == nil || f.reign.ctx.Err() != nil || !f.leads(f.reign.term) {
		return true
	}
	voters, there := 0, 0
	for _, server := range instance.GetConfiguration().Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		p := f.replicas[server.ID]
		if server.ID == f.config.LocalID || p == nil || !p.unknown && f.reaches(p.node) {
			there++ // of one that was never called nothing is known
		}
	}
	return there > voters/2
}

// reaches reports whether a node is connected, and was heard lately.
func (f *Facade) reaches(node metadata.NodeID) bool {
	return f.config.Network.Up(node) && f.config.Network.Silence(node) < silenceFloor
}
