package host

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// The metadata says which replicas a partition is to have, its raft configuration which
// it has. The partition's leader makes the second follow the first, one change after the
// other, each only when the one before is committed. It keeps no state of its own: it
// looks at both and takes the next step, so whatever crashes, the next leader goes on.
//
//	1. a replica that is wanted and no member   becomes one without a vote
//	2. one that holds everything                gets its vote
//	   in the place of a lost one               after that has left the group
//	3. when all that are wanted vote            the others leave, the leader last: it
//	                                            first hands its leadership over
//	4. when the configuration is what is wanted the metadata hears of it (ReplicasLeft),
//	                                            and the nodes of those that left delete them
//
// A leader may not have heard of the latest change, when the metadata has the partition for done
// already, and a replica that was wanted once is about to be deleted. So it gives no vote and
// removes nobody before it has made sure that it is not behind. It may still take in one that
// is not wanted: each leader also looks, now and then, whether its groups are what they should
// be where nothing is being changed, and puts them right by the same steps.
//
// A step after which the voters that are connected and hold everything were no majority is not
// taken (docs/internals/metadata.md#reassignment). A lost replica (lost.go) is neither: it leaves
// first, since with it and its successor the group would have a voter more and none to spare. That
// costs nothing: a majority of those that are left is as many as were needed before, or fewer.

const (
	// memberInterval is how often a leader looks at partitions that are being changed.
	memberInterval = 100 * time.Millisecond
	// memberReport bounds how long the metadata group may take to hear of a change.
	memberReport = 2 * time.Second
	// handOverTimeout bounds the transfer of a leadership whose replica is to leave.
	handOverTimeout = 5 * time.Second
	// strayInterval is how often a leader looks at the groups of which nothing is changed.
	strayInterval = 10 * time.Second
)

// membershipLoop drives the groups led here toward what the metadata says, until the
// host stops. It costs next to nothing while nothing is being changed.
func (h *Host) membershipLoop() {
	changed := make(chan struct{}, 1)
	defer h.meta.Watch(changed)()
	look := time.NewTicker(strayInterval)
	defer look.Stop()
	looking := false // until no group is other than it should be
	for {
		var again <-chan time.Time
		view := h.meta.View()
		moving := unsettled(view)
		if looking {
			strayed := h.strayed(view)
			moving, looking = append(moving, strayed...), len(strayed) > 0
		}
		if len(moving) > 0 {
			again = time.After(memberInterval)
			for _, a := range moving {
				h.driveMembers(a)
			}
		}
		select {
		case <-h.stop:
			return
		case <-changed:
		case <-again:
		case <-look.C:
			looking = true
		}
	}
}

// strayed lists the partitions led here that have other members than they should, though the
// metadata has them for done.
func (h *Host) strayed(view *metadata.View) (strayed []datadir.Assignment) {
	for _, p := range h.All() {
		topic, ok := view.Topic(p.ID().Topic)
		if !ok || int(p.ID().Partition) >= len(topic.Partitions) || !p.Leadership().Ready { // it may be newer than the view
			continue
		}
		if wanted := topic.Partitions[p.ID().Partition]; wanted.IsSettled() && !wanted.IsRecovering() && !p.ConsistsOf(wanted.Replicas) {
			strayed = append(strayed, datadir.Assignment{Topic: topic, Partition: p.ID().Partition})
		}
	}
	return strayed
}

// unsettled lists the partitions of which the replicas are being changed.
func unsettled(view *metadata.View) (moving []datadir.Assignment) {
	for topic := range view.Topics() {
		for i, p := range topic.Partitions {
			if !p.IsSettled() && !p.IsRecovering() {
				moving = append(moving, datadir.Assignment{Topic: topic, Partition: int32(i)})
			}
		}
	}
	return moving
}

// driveMembers takes the next step for one partition, if this node leads it.
func (h *Host) driveMembers(a datadir.Assignment) {
	p, ok := h.Partition(a.Topic.ID, a.Partition)
	if !ok || !p.Leadership().Ready {
		return
	}
	h.leaders.Publish(p) // the last step may have changed who votes, and so who is in sync
	members, ok := p.Membership()
	if !ok {
		return // a change is on its way
	}
	wanted := a.Topic.Partitions[a.Partition]
	if wanted.Recovery != nil && p.ReplacedBy(wanted) {
		return // those that are wanted are another group; the reconciler stops this replica
	}
	group := memberState{
		own: p.ServerID(), servers: members.Servers, target: raftutil.ServerIDs(wanted.Replicas), leaving: raftutil.ServerIDs(wanted.Leaving),
		successors: successorIDs(wanted),
		up:         p.Connected, holdsAll: members.CaughtUp,
	}
	step := group.next()
	if step.what == stepNone || step.what == stepReport && wanted.IsSettled() {
		return
	}
	strayed := wanted.IsSettled() || step.what == stepRemove && !slices.Contains(group.target, step.id) && !slices.Contains(group.leaving, step.id)
	var err error
	if strayed || step.what == stepPromote || step.what == stepRemove {
		err = h.stillWanted(a)
	} else if step.what == stepReport {
		err = h.stillLeads(p, members.Term)
	}
	if err == nil {
		err = h.takeStep(a, p, members, step)
	}
	switch {
	case err != nil:
		h.logger.Debug("change of the replicas", "topic", p.Topic(), "partition", p.ID().Partition, "step", step.what, "replica", string(step.id), "err", err)
	case strayed:
		h.logger.Warn("a group had other members than the metadata says, which is put right", "topic", p.Topic(),
			"partition", p.ID().Partition, "step", step.what, "replica", string(step.id))
	}
}

// errWantedOnce: the metadata has changed since it was looked at.
var errWantedOnce = errors.New("the metadata says something else by now")

// stillWanted makes sure that the metadata's leader knows of no later change of a partition.
func (h *Host) stillWanted(a datadir.Assignment) error {
	ctx, cancel := context.WithTimeout(h.context, memberReport)
	defer cancel()
	if err := h.meta.CaughtUp(ctx); err != nil {
		return err
	}
	if now, ok := h.meta.View().Topic(a.Topic.ID); !ok || now.Partitions[a.Partition].Changed != a.Topic.Partitions[a.Partition].Changed {
		return errWantedOnce
	}
	return nil
}

// stillLeads makes sure that no later leader has changed the members that were read before. One
// that is elected from here on knows what is wanted before it changes any (stillWanted).
func (h *Host) stillLeads(p *replica.Replica, term segment.Term) error {
	ctx, cancel := context.WithTimeout(h.context, confirmTimeout)
	defer cancel()
	return p.Confirm(ctx, term)
}

// takeStep makes one change of the members that it was decided by.
func (h *Host) takeStep(a datadir.Assignment, p *replica.Replica, members replica.Membership, step replicaStep) error {
	if step.what == stepNone {
		return nil
	}
	h.logger.Debug("change of the replicas", "topic", p.Topic(), "partition", p.ID().Partition, "step", step.what, "replica", string(step.id))
	switch step.what {
	case stepAdd:
		return members.AddNonvoter(step.id)
	case stepPromote:
		return members.AddVoter(step.id)
	case stepRemove:
		return members.Remove(step.id)
	case stepHandOver:
		node, _, err := transport.ParseServerID(step.id)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(h.context, handOverTimeout)
		defer cancel()
		err = h.MoveLeader(ctx, p.ID().Topic, p.ID().Partition, node)
		if err == nil || ctx.Err() != nil {
			return err
		}
		// Its disk may be too slow for it ever to hold the last entry, while another's is not.
		return p.Transfer(ctx, raftutil.NoLeader, func(other metadata.NodeID) bool {
			return other != node && h.Up(other) && slices.Contains(raftutil.NodesOf(a.Topic.Partitions[a.Partition].Replicas), other)
		})
	case stepReport:
		ctx, cancel := context.WithTimeout(h.context, memberReport)
		defer cancel()
		wanted := a.Topic.Partitions[a.Partition]
		_, _, err := h.meta.Change(ctx, &metadata.ReplicasLeft{Topic: p.ID().Topic, Partition: p.ID().Partition, Changed: wanted.Changed})
		if err == nil { // the steps are many, and may be tried again at each look
			h.logger.Info("the replicas of a partition have changed", "topic", p.Topic(), "partition", p.ID().Partition, "on", raftutil.NodesOf(wanted.Replicas))
		}
		return err
	}
	return nil
}

// The steps toward what is wanted.
const (
	stepNone     = ""
	stepAdd      = "add without a vote"
	stepPromote  = "give a vote"
	stepRemove   = "remove"
	stepHandOver = "hand the leadership over"
	stepReport   = "done"
)

// replicaStep is a step and the replica that it is about.
type replicaStep struct {
	what string
	id   raft.ServerID
}

// memberState is what the leader decides by.
type memberState struct {
	own     raft.ServerID
	servers []raft.Server   // the committed configuration
	target  []raft.ServerID // in order of preference
	leaving []raft.ServerID
	// successors are the replicas that take the places of lost ones, by those.
	successors map[raft.ServerID]raft.ServerID
	up         func(raft.ServerID) bool // its node is connected
	holdsAll   func(raft.ServerID) bool // it follows
}

// next is the step to take now.
func (g *memberState) next() replicaStep {
	var voters []raft.ServerID
	votes := map[raft.ServerID]bool{} // members, and whether they vote
	for _, s := range g.servers {
		votes[s.ID] = s.Suffrage == raft.Voter
		if votes[s.ID] {
			voters = append(voters, s.ID)
		}
	}
	missing := false
	for _, id := range g.target {
		vote, member := votes[id]
		missing = missing || !vote
		switch {
		case !member && g.up(id):
			return replicaStep{stepAdd, id}
		case member && !vote && g.caughtUp(id):
			if lost, ok := g.lostBefore(id, voters); ok && g.safe(raftutil.Without(voters, lost)) {
				return replicaStep{stepRemove, lost}
			} else if !ok && g.safe(append(raftutil.Without(voters, id), id)) {
				return replicaStep{stepPromote, id}
			}
		}
	}
	if missing {
		return replicaStep{} // nobody leaves before all are there
	}
	return g.removal(voters, votes)
}

// lostBefore is a lost voter in whose place a replica comes, if there still is one.
func (g *memberState) lostBefore(id raft.ServerID, voters []raft.ServerID) (raft.ServerID, bool) {
	i := slices.IndexFunc(voters, func(v raft.ServerID) bool { return v != g.own && g.successors[v] == id })
	if i < 0 {
		return "", false
	}
	return voters[i], true
}

// removal is the step when all voters that are wanted are there.
func (g *memberState) removal(voters []raft.ServerID, votes map[raft.ServerID]bool) replicaStep {
	left := true
	for _, id := range g.leaving {
		vote, member := votes[id]
		left = left && !member
		if member && id != g.own && (!vote || g.safe(raftutil.Without(voters, id))) {
			return replicaStep{stepRemove, id}
		}
	}
	for _, s := range g.servers { // whom nobody knows
		if s.ID != g.own && !slices.Contains(g.target, s.ID) && !slices.Contains(g.leaving, s.ID) && (!votes[s.ID] || g.safe(raftutil.Without(voters, s.ID))) {
			return replicaStep{stepRemove, s.ID}
		}
	}
	if slices.Contains(g.leaving, g.own) {
		for _, id := range g.target {
			if g.caughtUp(id) {
				return replicaStep{stepHandOver, id}
			}
		}
		return replicaStep{}
	}
	if !left || len(g.servers) != len(g.target) {
		return replicaStep{}
	}
	return replicaStep{what: stepReport}
}

// caughtUp: the replica is connected and holds everything. What a lost one acknowledged
// before says nothing.
func (g *memberState) caughtUp(id raft.ServerID) bool {
	_, lost := g.successors[id]
	return id == g.own || !lost && g.up(id) && g.holdsAll(id)
}

// safe: with these voters a majority is connected and holds everything.
func (g *memberState) safe(voters []raft.ServerID) bool {
	ready := 0
	for _, id := range voters {
		if g.caughtUp(id) {
			ready++
		}
	}
	return ready > len(voters)/2
}

// successorIDs are the replicas of a partition that take the places of lost ones.
func successorIDs(p metadata.Partition) map[raft.ServerID]raft.ServerID {
	successors := map[raft.ServerID]raft.ServerID{}
	for _, lost := range p.Leaving {
		if next, ok := p.Successor(lost); ok {
			successors[transport.ServerID(lost.Node, lost.Incarnation)] = transport.ServerID(next.Node, next.Incarnation)
		}
	}
	return successors
}

// assign tells the running replicas who the others are to be now.
func (h *Host) assign(topics []*metadata.Topic) {
	for p, topic := range h.runningOf(topics) {
		if !p.Assign(topic.Partitions[p.ID().Partition].Members()) {
			continue
		}
		h.leaders.TellPeers(p) // a new one may be up already, and have heard nothing of this one
		if p.Leadership().Ready {
			h.leaders.Publish(p)
		}
	}
}
