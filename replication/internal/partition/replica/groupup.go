package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Group-up messages (docs/internals/failover.md#group-up). After each start of an instance, a
// replica tells its peers that it is running, where its log ends, and whether it knows a leader.
// This has two effects. Calls that a leader's transport held for the replica resume at once. And
// when a majority is up and none of it knows a leader (a new group, a restarted cluster), the
// replica with the longest log campaigns without waiting for raft's election timeout. The brokers'
// ranks break ties, and then the order of preference.

// Status returns this replica's group-up message, or false while it has no instance.
func (p *Replica) Status() (raftgroup.GroupUp, bool) {
	in := p.current()
	if in == nil {
		return raftgroup.GroupUp{}, false
	}
	return raftgroup.GroupUp{
		Group:     p.config.Group,
		Replica:   p.config.Local,
		LastTerm:  p.Log().LastTerm(),
		LastIndex: p.Log().LastIndex(),
		Term:      segment.Term(in.raft.CurrentTerm()),
		Leader:    in.leader(),
		Probation: p.probation.doubtTerm(),
		Withholds: p.probation.withholds(),
	}, true
}

// PeerUp records a peer's status and campaigns if it is this replica's turn. It reports whether the
// caller should send this replica's status back to the peer.
func (p *Replica) PeerUp(s raftgroup.GroupUp) bool {
	reply := p.peers.Record(s)
	if reply && p.Leadership().Ready { // the peer may have begun or ceased to vote
		p.config.OnRoleChange(p)
	}
	p.probation.observe(s)
	p.transferForProbation(s)
	p.campaignIfFirst(p.Connected)
	return reply
}

// StandForElection campaigns now if it is this replica's turn, and checks again after connected
// peers have had peerGrace to report.
func (p *Replica) StandForElection() {
	p.campaignIfFirst(p.Connected)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	p.background.Go(func() {
		select {
		case <-p.stop:
		case <-time.After(p.peerGrace()):
			p.campaignIfFirst(func(raft.ServerID) bool { return false })
		}
	})
}

// peerGrace returns how long to wait for connected peers to report. A new group waits longer for
// its preferred replica, because brokers that create a thousand replicas can be a second apart. A
// substitute's campaign would collide with the preferred replica's, and one of them could depose
// the other without being elected.
func (p *Replica) peerGrace() time.Duration {
	if members := p.candidates(); p.Log().LastIndex() == 1 && len(members) > 0 && members[0] != p.config.Local {
		return timing.PreferredGrace
	}
	return timing.PeerGrace
}

// Connected reports whether a replica's node is connected, so that the replica will send a group-up
// message as soon as it runs.
func (p *Replica) Connected(id raft.ServerID) bool {
	node, _, err := raftgroup.ParseServerID(id)
	return err == nil && p.config.Up(node) && !p.isReplaced(id)
}

// isReplaced reports whether a replica has been replaced, and so will never report again.
func (p *Replica) isReplaced(id raft.ServerID) bool {
	node, incarnation, err := raftgroup.ParseServerID(id)
	return err == nil && p.isLost(metadata.Replica{Node: node, Incarnation: incarnation})
}

// campaignIfFirst starts an election at once if this replica is the one to win it, as a single
// voter always is. It does not wait for raft, whose main goroutine may be in a slow sync for as
// long as CampaignTimeout: callers iterate over many groups, and one group must not delay the
// others.
func (p *Replica) campaignIfFirst(expected func(raft.ServerID) bool) {
	own, running := p.Status()
	in := p.current()
	if !running || in == nil || own.Leader != "" || !p.peers.ShouldCampaign(own, p.candidates(), expected) {
		return
	}
	if p.peers.MayCampaign(own.Term, in.raft.State() == raft.Candidate) {
		p.startCampaign(in, func() {})
	}
}

// startCampaign asks raft for an election without blocking, unless an earlier request is still
// pending. If it returns true, ended is called once raft has begun the election or is known not to.
func (p *Replica) startCampaign(in *instance, ended func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.election.retired || p.election.campaigning {
		return false // closed, retired, or already asked
	}
	p.election.campaigning = true
	p.background.Go(func() {
		defer ended()
		p.campaign(in)
	})
	return true
}

// campaign asks raft for an election. At most one runs for each replica. Close ends it by closing
// the instance's transport, and joins it.
func (p *Replica) campaign(in *instance) {
	defer func() {
		p.mu.Lock()
		p.election.campaigning = false
		p.mu.Unlock()
	}()
	ctx, cancel := context.WithTimeout(context.Background(), timing.Campaign)
	defer cancel()
	if err := in.transport.Campaign(ctx); err != nil {
		p.config.Logger.Debug("no election started", "topic", p.config.Topic, "partition", p.config.Group.Partition, "err", err)
	}
}

// candidates returns the voters in the order in which those with equal logs stand for election.
func (p *Replica) candidates() []raft.ServerID {
	voters := p.members()
	p.config.ElectionRank.Sort(voters)
	return voters
}

// members returns the raft ids of all voters, in preference order.
func (p *Replica) members() []raft.ServerID {
	return raftutil.ServerIDs(p.Voters())
}
