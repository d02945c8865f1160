package replication

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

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
	// memberEnqueue bounds how long raft's main goroutine may take to accept a change;
	// it is not waited for longer, since others need their changes too.
	memberEnqueue = 200 * time.Millisecond
	// memberReport bounds how long the metadata group may take to hear of a change.
	memberReport = 2 * time.Second
	// memberLag is how long ago a replica may have come to hold all there was, to count as
	// one that holds everything. One with a slower disk than the others never holds, at any
	// moment, what is committed by then, as long as the partition is written to.
	memberLag = 2 * time.Second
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
func (h *Host) strayed(view *metadata.View) (strayed []assignment) {
	for _, p := range h.allPartitions() {
		topic, ok := view.Topic(p.group.Topic)
		if !ok || int(p.group.Partition) >= len(topic.Partitions) || !p.Leadership().Ready { // it may be newer than the view
			continue
		}
		if wanted := topic.Partitions[p.group.Partition]; wanted.IsSettled() && !wanted.IsRecovering() && !p.consistsOf(wanted.Replicas) {
			strayed = append(strayed, assignment{topic: topic, partition: p.group.Partition})
		}
	}
	return strayed
}

// consistsOf reports whether these replicas vote in the group, and nobody else is in it.
func (p *Partition) consistsOf(replicas []metadata.Replica) bool {
	in := p.current()
	if in == nil {
		return true // nobody knows
	}
	servers, wanted := in.raft.GetConfiguration().Configuration().Servers, serverIDs(replicas)
	return len(servers) == len(wanted) && !slices.ContainsFunc(servers, func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || !slices.Contains(wanted, s.ID)
	})
}

// unsettled lists the partitions of which the replicas are being changed.
func unsettled(view *metadata.View) (moving []assignment) {
	for topic := range view.Topics() {
		for i, p := range topic.Partitions {
			if !p.IsSettled() && !p.IsRecovering() {
				moving = append(moving, assignment{topic: topic, partition: int32(i)})
			}
		}
	}
	return moving
}

// driveMembers takes the next step for one partition, if this node leads it.
func (h *Host) driveMembers(a assignment) {
	p, ok := h.Partition(a.topic.ID, a.partition)
	if !ok || !p.Leadership().Ready {
		return
	}
	h.announce(p) // the last step may have changed who votes, and so who is in sync
	in, term := p.current(), p.Leadership().Term
	if in == nil {
		return
	}
	servers, index, commit, ok := p.committedMembers(in)
	if !ok {
		return // a change is on its way
	}
	// The commit index was read before: what a follower acknowledged up to there is
	// everything that anybody was told to be safe.
	matches := in.facade.Matches(term)
	wanted := a.topic.Partitions[a.partition]
	if wanted.Recovery != nil && p.replacedBy(wanted) {
		return // those that are wanted are another group; the reconciler stops this replica
	}
	group := memberState{
		own: p.local, servers: servers, target: serverIDs(wanted.Replicas), leaving: serverIDs(wanted.Leaving),
		successors: successorIDs(wanted),
		up:         p.connected, holdsAll: func(id raft.ServerID) bool { return follows(matches[id], commit) },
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
		err = h.stillLeads(p, term)
	}
	if err == nil {
		err = h.takeStep(a, p, in, step, index)
	}
	switch {
	case err != nil:
		p.logger.Debug("change of the replicas", "topic", p.topic, "partition", p.group.Partition, "step", step.what, "replica", string(step.id), "err", err)
	case strayed:
		p.logger.Warn("a group had other members than the metadata says, which is put right", "topic", p.topic,
			"partition", p.group.Partition, "step", step.what, "replica", string(step.id))
	}
}

// errWantedOnce: the metadata has changed since it was looked at.
var errWantedOnce = errors.New("the metadata says something else by now")

// stillWanted makes sure that the metadata's leader knows of no later change of a partition.
func (h *Host) stillWanted(a assignment) error {
	ctx, cancel := context.WithTimeout(h.context, memberReport)
	defer cancel()
	if err := h.meta.CaughtUp(ctx); err != nil {
		return err
	}
	if now, ok := h.meta.View().Topic(a.topic.ID); !ok || now.Partitions[a.partition].Changed != a.topic.Partitions[a.partition].Changed {
		return errWantedOnce
	}
	return nil
}

// stillLeads makes sure that no later leader has changed the members that were read before. One
// that is elected from here on knows what is wanted before it changes any (stillWanted).
func (h *Host) stillLeads(p *Partition, term segment.Term) error {
	ctx, cancel := context.WithTimeout(h.context, confirmTimeout)
	defer cancel()
	return p.Confirm(ctx, term)
}

// committedMembers are the members of the group, the entry that says so, and a commit index
// at or above it; false while the latest configuration is not known to be committed. Raft
// tells the members alone (GetConfiguration has no index, raft v1.8.0), so the log tells
// which entry it is: the same before and after, and committed before, it is that of these.
// One that waits for the disk is in neither yet.
func (p *Partition) committedMembers(in *instance) (servers []raft.Server, index, commit segment.Index, ok bool) {
	index, commit = p.Log().ConfigurationIndex(), segment.Index(in.raft.CommitIndex())
	config := in.raft.GetConfiguration()
	if config.Error() != nil || index > commit || in.store.regrouping.Load() || index != p.Log().ConfigurationIndex() {
		return nil, 0, 0, false
	}
	return config.Configuration().Servers, index, commit, true
}

// committedIDs names the members of the group; none if committedMembers is false.
func (p *Partition) committedIDs() (ids []raft.ServerID) {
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

// follows reports whether a follower holds everything that is committed, or is just behind
// it. One that was not there when it was last asked, or has said nothing for long, does
// not: its broker may be there without it, and where nothing is written it once
// acknowledged all there is.
func follows(m transport.Match, commit segment.Index) bool {
	return !m.Away && time.Since(m.At) < transport.InSyncLag && (m.Index >= commit || time.Since(m.CaughtUpAt) < memberLag)
}

// takeStep makes one change. previous is the index of the configuration that it was
// decided by: raft refuses it after any other change.
func (h *Host) takeStep(a assignment, p *Partition, in *instance, step replicaStep, previous segment.Index) error {
	if step.what == stepNone {
		return nil
	}
	p.logger.Debug("change of the replicas", "topic", p.topic, "partition", p.group.Partition, "step", step.what, "replica", string(step.id))
	switch step.what {
	case stepAdd, stepPromote, stepRemove:
		return p.changeMembers(in, step, previous)
	case stepHandOver:
		node, _, err := transport.ParseServerID(step.id)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(h.context, moveTimeout)
		defer cancel()
		err = h.MoveLeader(ctx, p.group.Topic, p.group.Partition, node)
		if err == nil || ctx.Err() != nil {
			return err
		}
		// Its disk may be too slow for it ever to hold the last entry, while another's is not.
		return p.Transfer(ctx, NoLeader, func(other metadata.NodeID) bool {
			return other != node && h.Up(other) && slices.Contains(nodesOf(a.topic.Partitions[a.partition].Replicas), other)
		})
	case stepReport:
		ctx, cancel := context.WithTimeout(h.context, memberReport)
		defer cancel()
		wanted := a.topic.Partitions[a.partition]
		_, _, err := h.meta.Change(ctx, &metadata.ReplicasLeft{Topic: p.group.Topic, Partition: p.group.Partition, Changed: wanted.Changed})
		if err == nil { // the steps are many, and may be tried again at each look
			p.logger.Info("the replicas of a partition have changed", "topic", p.topic, "partition", p.group.Partition, "on", nodesOf(wanted.Replicas))
		}
		return err
	}
	return nil
}

// changeMembers has raft change the group's configuration. Not while the leadership is
// handed over: an entry behind the last that the successor holds would cost it the
// election. So the queue is held until the change has its place in the log.
func (p *Partition) changeMembers(in *instance, step replicaStep, previous segment.Index) error {
	ctx, cancel := context.WithTimeout(context.Background(), memberEnqueue)
	defer cancel()
	if err := p.holdQueue(ctx); err != nil {
		return err
	}
	defer p.letQueueGo()
	// The futures are not waited for: the next look tells what came of it, and after a
	// shutdown they would never answer.
	switch address := raft.ServerAddress(step.id); step.what {
	case stepAdd:
		in.raft.AddNonvoter(step.id, address, uint64(previous), memberEnqueue)
	case stepPromote:
		in.raft.AddVoter(step.id, address, uint64(previous), memberEnqueue)
	case stepRemove:
		in.raft.RemoveServer(step.id, uint64(previous), memberEnqueue)
	}
	return poll(ctx, transferPoll, func() bool { return p.Log().ConfigurationIndex() != previous })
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
			if lost, ok := g.lostBefore(id, voters); ok && g.safe(without(voters, lost)) {
				return replicaStep{stepRemove, lost}
			} else if !ok && g.safe(append(without(voters, id), id)) {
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
		if member && id != g.own && (!vote || g.safe(without(voters, id))) {
			return replicaStep{stepRemove, id}
		}
	}
	for _, s := range g.servers { // whom nobody knows
		if s.ID != g.own && !slices.Contains(g.target, s.ID) && !slices.Contains(g.leaving, s.ID) && (!votes[s.ID] || g.safe(without(voters, s.ID))) {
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

func serverIDs(replicas []metadata.Replica) []raft.ServerID {
	ids := make([]raft.ServerID, len(replicas))
	for i, r := range replicas {
		ids[i] = transport.ServerID(r.Node, r.Incarnation)
	}
	return ids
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

// assigned are the replicas that the partition is to have, in order of preference, and
// behind them those that have not left yet.
func (p *Partition) assigned() []metadata.Replica { return *p.roster.Load() }

// voters are those of them that vote in the group now.
func (p *Partition) voters() []metadata.Replica {
	in := p.current()
	if in == nil {
		return p.assigned()
	}
	config := in.raft.GetConfiguration()
	if config.Error() != nil {
		return p.assigned()
	}
	ids := voterIDs(config.Configuration().Servers)
	return slices.DeleteFunc(slices.Clone(p.assigned()), func(r metadata.Replica) bool {
		return !slices.Contains(ids, transport.ServerID(r.Node, r.Incarnation))
	})
}

// assign tells the running replicas who the others are to be now.
func (h *Host) assign(topics []*metadata.Topic) {
	for p, topic := range h.runningOf(topics) {
		now := topic.Partitions[p.group.Partition].Members()
		if slices.Equal(now, p.assigned()) {
			continue
		}
		p.roster.Store(&now)
		for _, r := range now {
			if p.isLost(r) {
				p.peers.gone(transport.ServerID(r.Node, r.Incarnation)) // it says nothing any more
			}
		}
		h.tellPeers(p) // a new one may be up already, and have heard nothing of this one
		if p.Leadership().Ready {
			h.announce(p)
		}
	}
}
