package replica

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	// memberEnqueue bounds how long raft's main goroutine may take to accept a configuration
	// change. It is short because other groups wait for their changes too.
	memberEnqueue = 200 * time.Millisecond
)

// Membership is a group's committed configuration, as its leader saw it at one moment. Its methods
// change that configuration only: raft rejects them after any other change.
type Membership struct {
	// Servers are the members.
	Servers []raft.Server
	// Term is the leader's term.
	Term segment.Term

	in            *instance
	index, commit segment.Index // of the configuration's entry; a commit index at or above it
	matches       map[raft.ServerID]progress.Match
}

// Membership returns false while the latest configuration is not known to be committed.
func (p *Replica) Membership() (Membership, bool) {
	in, term := p.current(), p.Leadership().Term
	if in == nil {
		return Membership{}, false
	}
	servers, index, commit, ok := p.committedMembers(in)
	if !ok {
		return Membership{}, false
	}
	// The commit index is read before the matches, so a follower that has acknowledged it holds
	// everything that was acknowledged to a client.
	return Membership{Servers: servers, Term: term, in: in, index: index, commit: commit, matches: in.transport.Matches(term)}, true
}

// CommitConfiguration appends a barrier if a majority holds the latest configuration, and raft has
// not committed it. Raft sends a promotion before it counts the new voter, so it can miss that
// voter's acknowledgement, and only a further entry brings another.
func (p *Replica) CommitConfiguration() {
	in, index := p.current(), p.Log().ConfigurationIndex()
	if in == nil || in.raft.LastIndex() != uint64(index) {
		return
	}
	matches, margin := in.transport.Matches(p.Leadership().Term), 0
	for _, s := range in.raft.GetConfiguration().Configuration().Servers {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == p.ServerID() || matches[s.ID].Index >= index:
			margin++
		default:
			margin--
		}
	}
	if margin > 0 && in.raft.CommitIndex() < uint64(index) {
		p.proposeBarrier()
	}
}

// CaughtUp reports whether a follower holds everything that is committed, or lags only briefly.
func (m Membership) CaughtUp(id raft.ServerID) bool {
	return m.matches[id].InSyncForMembership(m.commit, time.Now())
}

// AwaitResponse sends the followers an entry, and waits until one of them has responded since the call.
func (m Membership) AwaitResponse(ctx context.Context, id raft.ServerID) error {
	asked := time.Now()
	m.in.replica.proposeBarrier()
	return syncutil.Poll(ctx, raftutil.TransferPoll, func() bool { return !m.in.transport.Matches(m.Term)[id].At.Before(asked) })
}

// NonvoterLag returns how many committed entries the members without a vote lack together.
func (m Membership) NonvoterLag() (entries int64) {
	for _, s := range m.Servers {
		if s.Suffrage != raft.Voter {
			entries += max(int64(m.commit)-int64(m.matches[s.ID].Index), 0)
		}
	}
	return entries
}

// AddNonvoter adds a member without a vote.
func (m Membership) AddNonvoter(id raft.ServerID) error {
	return m.change(func(r *raft.Raft) { r.AddNonvoter(id, raft.ServerAddress(id), uint64(m.index), memberEnqueue) })
}

// AddVoter gives a member its vote.
func (m Membership) AddVoter(id raft.ServerID) error {
	return m.change(func(r *raft.Raft) { r.AddVoter(id, raft.ServerAddress(id), uint64(m.index), memberEnqueue) })
}

// Remove removes a member.
func (m Membership) Remove(id raft.ServerID) error {
	return m.change(func(r *raft.Raft) { r.RemoveServer(id, uint64(m.index), memberEnqueue) })
}

// change holds the proposal queue until the new configuration is in the log. That excludes a
// leadership transfer, where an entry after the successor's last would cost it the election.
func (m Membership) change(request func(*raft.Raft)) error {
	p := m.in.replica
	ctx, cancel := context.WithTimeout(context.Background(), memberEnqueue)
	defer cancel()
	if err := p.holdQueue(ctx); err != nil {
		return err
	}
	defer p.releaseQueue()

	running, runs := m.in.raft.TryAcquire()
	if !runs {
		return ErrNotLeader
	}
	defer m.in.raft.Release()

	// Nothing waits for raft's future, which would never resolve after a shutdown. The caller's
	// next Membership shows the outcome.
	request(running)
	return syncutil.Poll(ctx, raftutil.TransferPoll, func() bool { return p.Log().ConfigurationIndex() != m.index })
}

// Assign replaces the replica's assignment, and reports whether it changed.
func (p *Replica) Assign(replicas []metadata.Replica) bool {
	if slices.Equal(replicas, p.Assignment()) {
		return false
	}
	p.assignment.Store(&replicas)
	for _, r := range replicas {
		if p.isLost(r) {
			p.ForgetPeer(r) // it will never report again
		}
	}
	return true
}

// ForgetPeer discards what another replica has reported, after its connection was lost.
func (p *Replica) ForgetPeer(r metadata.Replica) {
	id := raftgroup.ServerID(r.Node, r.Incarnation)
	p.peers.Forget(id)
	if in := p.current(); in != nil {
		in.transport.Disconnected(id)
	}
}

// ConsistsOf reports whether the group's members are exactly these replicas, all as voters.
func (p *Replica) ConsistsOf(replicas []metadata.Replica) bool {
	in := p.current()
	if in == nil {
		return true // unknown without an instance
	}
	servers, wanted := in.raft.GetConfiguration().Configuration().Servers, raftutil.ServerIDs(replicas)
	return len(servers) == len(wanted) && !slices.ContainsFunc(servers, func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || !slices.Contains(wanted, s.ID)
	})
}

// committedMembers returns the group's members, the index of their configuration entry, and a
// commit index at or above it. ok is false while the latest configuration is not known to be
// committed. Raft reports only the members (GetConfiguration has no index in raft v1.8.0), so the
// index comes from the log: if it is the same before and after the call, and was committed before,
// it belongs to these members. A configuration that waits for the disk is in neither yet.
func (p *Replica) committedMembers(in *instance) (servers []raft.Server, index, commit segment.Index, ok bool) {
	index, commit = p.Log().ConfigurationIndex(), segment.Index(in.raft.CommitIndex())
	config := in.raft.GetConfiguration()
	if config.Error() != nil || index > commit || in.store.storingConfig.Load() || index != p.Log().ConfigurationIndex() {
		return nil, 0, 0, false
	}
	return config.Configuration().Servers, index, commit, true
}

// CommittedIDs returns the ids of the group's members, or nil while the latest configuration is not
// known to be committed.
func (p *Replica) CommittedIDs() (ids []raft.ServerID) {
	in := p.current()
	if in == nil {
		return nil
	}
	servers, _, _, _ := p.committedMembers(in)
	for _, s := range servers {
		ids = append(ids, s.ID)
	}
	return ids
}

// Assignment returns the replicas that the partition should have, in preference order, followed by
// those that have not left yet.
func (p *Replica) Assignment() []metadata.Replica { return *p.assignment.Load() }

// Voters returns the replicas of Assignment that currently vote in the group.
func (p *Replica) Voters() []metadata.Replica {
	in := p.current()
	if in == nil {
		return p.Assignment()
	}
	config := in.raft.GetConfiguration()
	if config.Error() != nil {
		return p.Assignment()
	}
	ids := raftutil.VoterIDs(config.Configuration().Servers)
	return slices.DeleteFunc(slices.Clone(p.Assignment()), func(r metadata.Replica) bool {
		return !slices.Contains(ids, raftgroup.ServerID(r.Node, r.Incarnation))
	})
}

// ReplicaOn returns the partition's replica on a node: the newest, if earlier ones were lost.
func (p *Replica) ReplicaOn(node metadata.NodeID) (on metadata.Replica, ok bool) {
	for _, r := range p.Assignment() {
		if r.Node == node && (!ok || r.Index > on.Index) {
			on, ok = r, true
		}
	}
	return on, ok
}

// isLost reports whether the replica's node has another replica in its place.
func (p *Replica) isLost(r metadata.Replica) bool {
	now, ok := p.ReplicaOn(r.Node)
	return ok && now.Incarnation != r.Incarnation
}

// ReplacedBy reports whether the last forced recovery put another replica in this one's place. If
// the node was assigned the other replica later, this one left in the ordinary way. Comparing
// metadata indexes would not tell the two apart, because recovered metadata reuses them.
func (p *Replica) ReplacedBy(now metadata.Partition) bool {
	return LastRecovery(now) != p.config.Recovery && !slices.Contains(raftutil.ServerIDs(now.Members()), p.config.Local)
}

// LastRecovery returns the metadata index at which a partition's forced recovery ended, or 0 if
// there was none or it is still in progress.
func LastRecovery(p metadata.Partition) uint64 {
	if p.Recovery == nil {
		return 0
	}
	return p.Recovery.Ended
}

// ReleasedBy reports whether metadata that does not name this replica proves that its group
// continued without it. There are two cases in which it does not. A recovery in progress hides the
// previous one, which may have dropped the replica. And recovered metadata may never have known the
// replica; it then shows no configuration reached since the replica was added.
func (p *Replica) ReleasedBy(now metadata.Partition) bool {
	return !now.IsRecovering() && slices.ContainsFunc(p.Assignment(), func(r metadata.Replica) bool {
		return raftgroup.ServerID(r.Node, r.Incarnation) == p.config.Local && r.Index < now.Reached
	})
}
