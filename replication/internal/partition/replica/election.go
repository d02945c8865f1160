package replica

import (
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
)

// electionState is a replica's own part in elections. Replica.mu guards it.
type electionState struct {
	campaigning bool // a goroutine is asking raft for an election
	retired     bool // the node is shutting down, so the replica does not campaign
}

// VoterState returns what the failure detector needs to choose a candidate, or false if the replica
// cannot vote. A retired replica votes but does not campaign, so it reports an empty log: with its
// real log end it could be the first choice, and all others would wait for it.
func (p *Replica) VoterState() (raftutil.VoterState, bool) {
	in := p.current()
	up, running := p.Status()
	if in == nil || !running {
		return raftutil.VoterState{}, false
	}
	if !in.transport.MayVote() {
		up.LastTerm, up.LastIndex = 0, 0 // it does not campaign either
		return raftutil.VoterState{GroupUp: up, GrantsVotes: !up.Withholds}, false
	}
	if p.isRetired() {
		up.LastTerm, up.LastIndex = 0, 0
	}
	voters := raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers)
	raftutil.PreferredFirst(voters, raftutil.ServerIDs(p.Assignment()))
	return raftutil.VoterState{
		GroupUp:     up,
		GrantsVotes: true,
		Voters:      voters,
		LastLeader:  in.transport.LastLeader(),
		Refusals:    in.transport.Refusals(up.Term),
	}, true
}

// Leaderless returns the replica's group, and whether raft is running and knows no leader.
func (p *Replica) Leaderless() (group transport.GroupID, alone bool) {
	in := p.current()
	if in == nil {
		return p.config.Group, false
	}
	_, leader := in.raft.LeaderWithID()
	return p.config.Group, leader == ""
}

// Follows returns the replica's group, and the leader that it knows.
func (p *Replica) Follows() (transport.GroupID, raft.ServerID) {
	in := p.current()
	if in == nil {
		return p.config.Group, ""
	}
	return p.config.Group, in.leader()
}

// leader returns the leader that the instance knows, or "".
func (in *instance) leader() raft.ServerID {
	_, leader := in.raft.LeaderWithID()
	if leader == in.replica.config.Local && in.hasResigned() {
		return "" // raft learns of no other leader while it waits for the disk
	}
	return leader
}

// reportLeaderless calls Config.OnLeaderless for a new instance, and whenever that loses its leader.
func (p *Replica) reportLeaderless(in *instance) {
	if p.config.OnLeaderless == nil {
		return
	}
	in.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if leader, ok := o.Data.(raft.LeaderObservation); ok && leader.LeaderID == "" {
			p.config.OnLeaderless(p.config.Group)
		}
		return false
	}))
	p.config.OnLeaderless(p.config.Group)
}

// StartElection asks raft to campaign, without blocking. It calls begun once the election has begun
// or is known not to begin.
func (p *Replica) StartElection(begun func()) {
	if in := p.current(); in == nil || !p.startCampaign(in, begun) {
		begun()
	}
}

// Retire keeps the replica from campaigning, because its node is shutting down.
func (p *Replica) Retire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.election.retired = true
}

func (p *Replica) isRetired() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.election.retired
}
