package metagroup

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
)

// VoterState returns this member's state for the failure detector, or false if it cannot vote or
// campaign. A node that is stopping does not campaign; see campaignIfFirst.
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
	return raftutil.VoterState{
		GroupUp:    up,
		Voters:     in.voters(),
		LastLeader: in.transport.LastLeader(),
		Refusals:   in.transport.Refusals(up.Term),
	}, true
}

// Leaderless reports whether the failure detector should arrange an election because the group has
// no leader. Raft itself is as quick in the metadata group, unless its timeouts were raised.
func (m *Group) Leaderless() (group transport.GroupID, alone bool) {
	in := m.current()
	if in == nil || m.config.Timings.Election <= timing.Election {
		return group, false
	}
	_, leader := in.raft.LeaderWithID()
	return group, leader == ""
}

// Follows returns the zero group, and the leader that this member knows.
func (m *Group) Follows() (transport.GroupID, raft.ServerID) {
	st, _ := m.VoterState()
	return st.Group, st.Leader
}

// StartElection makes this member campaign, unless it is doing so already or is stopping. It does
// not block, and calls begun once the election has started or will not.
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

// campaign asks Raft for an election and returns when that has started.
func (m *Group) campaign(in *instance) {
	ctx, cancel := context.WithTimeout(m.ctx, timing.Campaign)
	defer cancel()
	if err := in.transport.Campaign(ctx); err != nil {
		m.logger.Debug("no election of the metadata leader started", "err", err)
	}
}

// campaignIfFirst starts an election if this replica is the one to win it, as a single voter always
// is, and reports whether it did. A node that is stopping never campaigns. It has just handed its
// leadership over and its knowledge of the others is stale, so the term of its election would stay
// on its disk and depose its successor at the next start.
func (m *Group) campaignIfFirst(in *instance) bool {
	m.mu.Lock()
	closed := m.closed
	m.mu.Unlock()
	if closed {
		return false
	}
	own, err := in.groupUp()
	if err != nil {
		return false
	}

	// This only saves Raft's timeout. On slow disks it would interrupt every election, because one
	// takes longer than the pause between two calls.
	if m.disk.slowWriteTime() > 0 {
		return false
	}
	if !m.peers.ShouldCampaign(own, in.voters(), func(raft.ServerID) bool { return false }) {
		return false
	}
	m.campaign(in)
	return true
}
