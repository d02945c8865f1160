package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// "Group up" (docs/internals/failover.md#group-up). After each start of its instance a replica
// tells its peers that it is there, how far its log goes, and whether it knows a leader. Two things
// follow: calls that a leader's transport held for it go on at once, and when a majority is up and
// nobody knows a leader (a new group, a restarted cluster) the longest log campaigns, ties in
// replica order, without waiting for raft's election time-out.

// Status is this replica's own line, absent while it has no instance.
func (p *Replica) Status() (transport.GroupUp, bool) {
	in := p.current()
	if in == nil {
		return transport.GroupUp{}, false
	}
	_, leader := in.raft.LeaderWithID()
	if leader == p.config.Local && in.hasResigned() {
		leader = "" // raft does not hear of another while it waits for the disk
	}
	return transport.GroupUp{
		Group:     p.config.Group,
		Replica:   p.config.Local,
		LastTerm:  p.Log().LastTerm(),
		LastIndex: p.Log().LastIndex(),
		Term:      segment.Term(in.raft.CurrentTerm()),
		Leader:    leader,
		Probation: p.probation.doubtTerm(),
		Withholds: p.probation.withholds(),
	}, true
}

// PeerUp takes a peer's status and campaigns if it is this replica's turn. True
// says that the peer should hear of this replica too.
func (p *Replica) PeerUp(s transport.GroupUp) bool {
	answer := p.peers.Record(s)
	p.probation.observe(s)
	p.transferForProbation(s)
	p.campaignIfFirst(p.Connected)
	return answer
}

// StandForElection campaigns now if it is this replica's turn, and looks once
// more when connected peers had their time to speak.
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

// peerGrace is how long connected peers have. Brokers that make a thousand replicas are
// a second apart; whoever stood in for the preferred one would meet its campaign, and one of the
// two could depose the other without being elected.
func (p *Replica) peerGrace() time.Duration {
	if members := p.members(); p.Log().LastIndex() == 1 && len(members) > 0 && members[0] != p.config.Local {
		return raftutil.FirstChoice
	}
	return raftutil.SecondChoice
}

// Connected reports whether a replica's node is there, so that the replica will
// say "group up" as soon as it runs.
func (p *Replica) Connected(id raft.ServerID) bool {
	node, _, err := transport.ParseServerID(id)
	return err == nil && p.config.Up(node) && !p.isReplaced(id)
}

// isReplaced reports whether a replica is lost, so that it never says anything again.
func (p *Replica) isReplaced(id raft.ServerID) bool {
	node, incarnation, err := transport.ParseServerID(id)
	return err == nil && p.isLost(metadata.Replica{Node: node, Incarnation: incarnation})
}

// campaignIfFirst starts an election at once if this replica is the one to win
// it. A single voter is always the one. It does not wait for raft, whose main
// goroutine may sit in a slow sync for as long as CampaignTimeout: the callers go
// through many groups, of which one must not hold up the others.
func (p *Replica) campaignIfFirst(expected func(raft.ServerID) bool) {
	own, running := p.Status()
	in := p.current()
	if !running || in == nil || !p.peers.ShouldCampaign(own, p.members(), expected) {
		return
	}
	if p.peers.MayCampaign(own.Term, in.raft.State() == raft.Candidate) {
		p.startCampaign(in, func() {})
	}
}

// startCampaign asks raft for an election, unless it has been asked and has not
// begun, and returns at once. ended is called when raft has begun, or will not; it is
// not called where false is returned.
func (p *Replica) startCampaign(in *instance, ended func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.retired || p.campaigning {
		return false // raft has been asked, or nobody is there to ask
	}
	p.campaigning = true
	p.background.Go(func() {
		defer ended()
		p.campaign(in)
	})
	return true
}

// campaign asks raft for an election. One at a time runs for each replica; Close
// ends it with the instance's facade, and joins it.
func (p *Replica) campaign(in *instance) {
	defer func() {
		p.mu.Lock()
		p.campaigning = false
		p.mu.Unlock()
	}()
	ctx, cancel := context.WithTimeout(context.Background(), raftutil.CampaignTimeout)
	defer cancel()
	if err := in.transport.Campaign(ctx); err != nil {
		p.config.Logger.Debug("no election started", "topic", p.config.Topic, "partition", p.config.Group.Partition, "err", err)
	}
}

// members are the raft ids of all replicas that vote, in preference order.
func (p *Replica) members() []raft.ServerID {
	return raftutil.ServerIDs(p.Voters())
}
