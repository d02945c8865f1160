package metagroup

import (
	"context"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/transport"
)

// VoterState implements elector. A node that is stopping does not stand, see
// campaignIfFirst.
func (m *Group) VoterState() (raftutil.VoterState, bool) {
	m.mu.Lock()
	in, closed := m.instance, m.closed
	m.mu.Unlock()
	if in == nil || closed || !in.transport.MayVote() {
		return raftutil.VoterState{}, false
	}
	up, err := in.groupUp()
	if err != nil {
		return raftutil.VoterState{}, false
	}
	return raftutil.VoterState{GroupUp: up, Voters: raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers), LastLeader: in.transport.LastLeader()}, true
}

// Leaderless implements elector. Raft itself is as quick in the metadata group, unless its
// time-outs were made longer.
func (m *Group) Leaderless() (group transport.GroupID, alone bool) {
	in := m.current()
	if in == nil || m.config.Timings.Election <= raftutil.ElectionPatience {
		return group, false
	}
	_, leader := in.raft.LeaderWithID()
	return group, leader == ""
}

// StartElection implements elector.
func (m *Group) StartElection(begun func()) {
	in := m.current()
	if in == nil {
		begun()
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.closing || !in.campaigning.CompareAndSwap(false, true) {
		begun()
		return
	}
	in.work.Go(func() {
		defer begun()
		defer in.campaigning.Store(false)
		m.campaign(in)
	})
}

// campaign asks raft for an election and returns when it has begun.
func (m *Group) campaign(in *instance) {
	ctx, cancel := context.WithTimeout(m.ctx, raftutil.CampaignTimeout)
	defer cancel()
	if err := in.transport.Campaign(ctx); err != nil {
		m.logger.Debug("no election of the metadata leader started", "err", err)
	}
}
