package metagroup

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/rules/margin"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
)

// The leader works out who should vote (wantedVoters), and goes there one vote at a time (voteStep).
//
// The number of voters is odd: a fourth raises the majority, and so tolerates no more failures than
// three. A voter that stays away is a burden too, since each majority then needs one more of the others.
// But three voters are never cut to one, whose disk would then be the only one that counts.

const (
	// usualVoters survive one failure.
	usualVoters = 3
	// maxVoters survive two. All other brokers only follow.
	maxVoters = 5
)

// absences tracks how long each member has been disconnected or has lagged the commit index. Its
// times are those of the awake clock, or all voters would seem absent after a pause of this process.
type absences struct {
	last time.Duration // of the previous update
	of   map[raft.ServerID]time.Duration
}

func newAbsences(now time.Duration) absences {
	return absences{last: now, of: map[raft.ServerID]time.Duration{}}
}

// update adds the time since the previous one to each absent member.
func (a *absences) update(now time.Duration, g *membership) {
	passed := now - a.last
	a.last = now
	for _, s := range g.servers {
		if g.caughtUp(s.ID) {
			delete(a.of, s.ID)
		} else {
			a.of[s.ID] += passed
		}
	}
}

// standing says how well a member is suited for a vote, the best first.
type standing int

const (
	available standing = iota
	drained            // it is about to be stopped
	absent             // it has been away for too long, and keeps a vote only if nobody else can have it
)

// candidate is a member that has a vote, or could get one.
type candidate struct {
	id       raft.ServerID
	votes    bool
	standing standing
	rack     string
}

// candidates returns the members from which the voters are chosen. The order decides among equals, and
// puts first what needs no change.
func (g *membership) candidates() (all []candidate) {
	for _, s := range g.servers {
		c := g.candidateOf(s)
		canGetVote := g.registered(s.ID) && g.connected(s.ID) && c.standing != absent
		if c.votes || canGetVote {
			all = append(all, c)
		}
	}

	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(g.changeFor(a), g.changeFor(b)) })
	return all
}

func (g *membership) candidateOf(s raft.Server) candidate {
	c := candidate{id: s.ID, votes: s.Suffrage == raft.Voter}

	node, _, _ := raftgroup.ParseServerID(s.ID) // only brokers' ids get into the configuration
	if broker, registered := g.view.Broker(node); registered {
		c.rack = broker.Rack
	}

	switch {
	case g.absentTooLong(s.ID):
		c.standing = absent
	case g.view.Drained(node):
		c.standing = drained
	}
	return c
}

// changeFor ranks how much has to happen until a candidate counts toward a majority. A voter that only
// restarts still comes before a member without a vote.
func (g *membership) changeFor(c candidate) int {
	switch {
	case c.id == g.self:
		return 0
	case c.votes && g.connected(c.id):
		return 1
	case c.votes:
		return 2
	case g.caughtUp(c.id):
		return 3
	}
	return 4
}

// wantedVoters returns the members that should vote.
func (g *membership) wantedVoters() []raft.ServerID {
	all := g.candidates()
	if len(all) < usualVoters {
		wanted, _ := choose(all, g.votersAmongFew(all))
		return wanted
	}

	three, marginOfThree := choose(all, usualVoters)
	present := slices.DeleteFunc(all, func(c candidate) bool { return c.standing == absent })
	if len(present) < maxVoters {
		return three
	}

	// Three of five voters in one rack would take the majority with them, where three in all might not.
	five, marginOfFive := choose(present, maxVoters)
	if marginOfFive < marginOfThree {
		return three
	}
	return five
}

// votersAmongFew returns how many of one or two candidates should vote. Two voters fail with either
// broker, so a cluster that grows keeps one until there are three. Two that were founded together, or
// are left of three, both vote until one of them is to be stopped.
func (g *membership) votersAmongFew(all []candidate) int {
	if len(all) < 2 {
		return 1
	}

	bothVote := all[0].votes && all[1].votes
	foundedTogether := g.view.Founders() == 2
	oneIsDrained := (all[0].standing == drained) != (all[1].standing == drained)
	if (bothVote || foundedTogether) && !oneIsDrained {
		return 2
	}
	return 1
}

// choose returns so many candidates, by their standing and then spread over racks, and what they
// would survive.
func choose(all []candidate, size int) (ids []raft.ServerID, survives margin.Level) {
	// A candidate is known by its position, since two disks of one broker may be among them.
	racks := margin.Racks{}
	byStanding := map[standing][]int32{}
	for i, c := range all {
		racks[int32(i)] = c.rack
		byStanding[c.standing] = append(byStanding[c.standing], int32(i))
	}

	var chosen []int32
	for _, next := range []standing{available, drained, absent} {
		chosen = racks.Fill(chosen, byStanding[next], size)
	}

	for _, i := range chosen {
		ids = append(ids, all[i].id)
	}
	return ids, margin.Whole(chosen).Survives(racks)
}

// voteStep returns the next step from the present voters to the wanted ones, or nil.
func (g *membership) voteStep(voters []raft.ServerID) *memberStep {
	wanted := g.wantedVoters()
	return cmp.Or(g.demoteAbsent(voters, wanted), g.addVote(voters, wanted), g.moveVote(voters, wanted))
}

// demoteAbsent takes the vote of a member that has been away for too long, once its successors are ready.
func (g *membership) demoteAbsent(voters, wanted []raft.ServerID) *memberStep {
	if !g.allCaughtUp(except(wanted, voters)) {
		return nil
	}

	for _, id := range except(voters, wanted) {
		if g.absentTooLong(id) && g.hasQuorum(raftutil.Without(voters, id)) {
			return demotion(id)
		}
	}
	return nil
}

// addVote gives a vote to a member that is ready for it, if there are too few voters.
func (g *membership) addVote(voters, wanted []raft.ServerID) *memberStep {
	ready := slices.DeleteFunc(except(wanted, voters), func(id raft.ServerID) bool { return !g.caughtUp(id) })
	if len(wanted) <= len(voters) || len(ready) == 0 {
		return nil
	}

	// Votes are added in pairs, so the first of a pair waits until the second can follow.
	beginsPair := len(voters)%2 == 1
	if beginsPair && len(ready) == 1 {
		return nil
	}

	if !g.hasQuorum(append(slices.Clone(voters), ready[0])) {
		return nil
	}
	return promotion(ready[0])
}

// moveVote moves the vote of a broker that works. It waits until all that stay can do without that broker.
func (g *membership) moveVote(voters, wanted []raft.ServerID) *memberStep {
	coming := except(wanted, voters)
	going := except(voters, wanted)
	othersGoing := raftutil.Without(going, g.self)

	switch {
	case !g.allCaughtUp(wanted):
		return nil
	case len(coming) > 0:
		return promotion(coming[0])
	case len(othersGoing) > 0:
		return demotion(othersGoing[0])
	case len(going) > 0:
		return &memberStep{what: "handing over", id: g.self} // a leader must be a voter
	}
	return nil
}

func (g *membership) allCaughtUp(ids []raft.ServerID) bool {
	return !slices.ContainsFunc(ids, func(id raft.ServerID) bool { return !g.caughtUp(id) })
}

// except returns the ids that are not among the others.
func except(ids, others []raft.ServerID) []raft.ServerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id raft.ServerID) bool { return slices.Contains(others, id) })
}

// demotion returns the step that takes a vote away. The broker stays a member, and may get it back.
func demotion(id raft.ServerID) *memberStep {
	return &memberStep{"taking the vote of", id, func(r *raft.Raft, previous uint64) raft.IndexFuture {
		return r.DemoteVoter(id, previous, timing.MetadataChange)
	}}
}

// promotion returns the step that gives a member a vote.
func promotion(id raft.ServerID) *memberStep {
	return &memberStep{"giving a vote to", id, func(r *raft.Raft, previous uint64) raft.IndexFuture {
		return r.AddVoter(id, raft.ServerAddress(id), previous, timing.MetadataChange)
	}}
}
