package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
)

// Raft makes a leader step down when an AppendEntries response shows a later term, or when it has
// no contact with a majority for the length of its lease. Both are slow in an idle group: there are
// few AppendEntries, and the lease must exceed the time between two heartbeats. Clients would keep
// writing to a partitioned leader for that long. So the transport detects both cases itself. It
// hands raft an empty AppendEntries of the leader's own term, without sender, entries or commit
// index. That claims nothing and changes no term. It turns a leader into a follower and affects no
// other role, because a term has at most one leader.

// stepDownLocked ends the leadership of a term.
func (l *leadership) stepDownLocked(term uint64, why string) {
	if l.local.isClosed || !l.isCurrentLocked(term) || !l.local.leads(term) {
		return
	}
	l.local.config.Logger.Debug("this replica gives up leading its group: "+why, "raft_group", l.local.config.Group.String(), "term", term)
	l.local.work.Go(func() {
		ctx, cancel := context.WithTimeout(l.local.ctx, l.local.config.VoteTimeout)
		defer cancel()
		request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: protocolVersion}, Term: term}
		if _, err := l.local.deliver(ctx, raft.RPC{Command: request}); err != nil {
			// Its lease will expire anyway.
			l.local.config.Logger.Debug("raft was not told to step down", "raft_group", l.local.config.Group.String(), "err", err)
		}
	})
}

// checkMajorityLocked is called whenever a follower may have become unavailable. If too few remain,
// and they do not return, the leader steps down.
func (l *leadership) checkMajorityLocked() {
	if l.local.isClosed || l.awaitingMajority || l.hasMajorityLocked() {
		return
	}
	l.awaitingMajority = true
	l.local.work.Go(l.awaitMajority)
}

// awaitMajority steps down if there is no majority for a while.
func (l *leadership) awaitMajority() {
	const looks = 5
	tick := time.NewTicker(timing.QuorumLoss / looks)
	defer tick.Stop()
	for look := 1; ; look++ {
		select {
		case <-tick.C:
		case <-l.local.ctx.Done():
			return
		}
		l.local.mu.Lock()
		if l.hasMajorityLocked() {
			l.awaitingMajority = false
			l.local.mu.Unlock()
			return
		}
		if look >= looks {
			l.awaitingMajority = false
			l.stepDownLocked(l.current.term, "it reaches no majority")
			l.local.mu.Unlock()
			return
		}
		l.local.mu.Unlock()
	}
}

// hasMajorityLocked reports whether this replica forms a majority with the voters whose nodes are
// reachable and have not denied having a replica. It is always true on a replica that does not
// lead.
func (l *leadership) hasMajorityLocked() bool {
	instance := l.local.instance()
	if instance == nil || l.current.ctx.Err() != nil || !l.local.leads(l.current.term) {
		return true
	}
	voters, there := 0, 0
	for _, server := range instance.GetConfiguration().Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		f := l.followers[server.ID]
		if server.ID == l.local.config.LocalID || f == nil || !f.unknown && l.local.reaches(f.node) {
			there++ // a replica that was never called is assumed present
		}
	}
	return there > voters/2
}
