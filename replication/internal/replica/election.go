package replica

import (
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/transport"
)

// VoterState implements elector. The replica of a node that stops votes and agrees, and does not
// stand: with the end of its log it could be the first choice, for which all others wait.
func (p *Replica) VoterState() (raftutil.VoterState, bool) {
	in := p.current()
	up, running := p.Status()
	if in == nil || !running || !in.transport.MayVote() {
		return raftutil.VoterState{}, false
	}
	if p.isRetired() {
		up.LastTerm, up.LastIndex = 0, 0
	}
	voters := raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers)
	raftutil.PreferredFirst(voters, raftutil.ServerIDs(p.Assignment()))
	return raftutil.VoterState{GroupUp: up, Voters: voters, LastLeader: in.transport.LastLeader()}, true
}

// Leaderless implements elector.
func (p *Replica) Leaderless() (group transport.GroupID, alone bool) {
	in := p.current()
	if in == nil {
		return p.config.Group, false
	}
	_, leader := in.raft.LeaderWithID()
	return p.config.Group, leader == ""
}

// StartElection implements elector.
func (p *Replica) StartElection(begun func()) {
	if in := p.current(); in == nil || !p.startCampaign(in, begun) {
		begun()
	}
}

// Retire keeps the replica from standing for election.
func (p *Replica) Retire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retired = true
}

func (p *Replica) isRetired() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.retired
}
