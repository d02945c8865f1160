package metagroup

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// Who votes in the metadata group. The more voters, the more of them may be lost; but
// two have no quorum without each other, so that a group of two dies with either, where
// a group of one dies with one of them only. So a cluster that grows from one broker has
// one voter until there are three, and one that shrinks to two is left by the vote of the
// broker that is drained, before that is stopped.
//
// A voter that died is no voter that the others need: while it is one, one more must be
// there for each majority. Its vote goes to a broker that has none, when there is one; and
// an even number of voters is safer without it in any case.

// absences is how long each member has not been there with everything that is committed.
// Only the time between looks counts, see maxAbsence.
type absences struct {
	last time.Time
	of   map[raft.ServerID]time.Duration
	// handedOver is when this leader last tried to give its leadership away.
	handedOver time.Time
}

func (a *absences) update(now time.Time, g *membership) {
	passed := min(now.Sub(a.last), maxAbsence)
	a.last = now
	for _, s := range g.servers {
		if g.caughtUp(s.ID) {
			delete(a.of, s.ID)
		} else {
			a.of[s.ID] += passed
		}
	}
}

// demotion takes a vote away: that of a voter that has been away for too long, if there is
// somebody to get it or the number of voters is even; and that of a drained one of two. It
// stays a member, and may get a vote when it is back.
func (g *membership) demotion(voters []raft.ServerID) *memberStep {
	even := len(voters)%2 == 0
	for _, id := range voters {
		long, drained := g.absentTooLong(id) && (even || g.promotable() > 0), len(voters) == 2 && g.drained(id) && !g.drained(raftutil.Without(voters, id)[0])
		switch {
		case !long && !drained, !g.hasQuorum(raftutil.Without(voters, id)):
			continue
		case id == g.self: // without a vote it could not lead
			return &memberStep{what: "handing over", id: id}
		}
		return &memberStep{"taking the vote of", id, func(r *raft.Raft, previous uint64) raft.IndexFuture {
			return r.DemoteVoter(id, previous, memberTimeout)
		}}
	}
	return nil
}

// promotion gives a member that holds everything a vote.
func (g *membership) promotion(voters []raft.ServerID) *memberStep {
	if len(voters) >= maxVoters || len(voters) == 1 && !g.mayAddSecondVoter(voters[0]) {
		return nil
	}
	for _, s := range g.servers {
		id := s.ID
		if s.Suffrage == raft.Voter || !g.registered(id) || !g.caughtUp(id) || !g.hasQuorum(append(raftutil.Without(voters, id), id)) ||
			len(voters) == 1 && g.drained(id) {
			continue
		}
		return &memberStep{"giving a vote to", id, func(r *raft.Raft, previous uint64) raft.IndexFuture {
			return r.AddVoter(id, raft.ServerAddress(id), previous, memberTimeout)
		}}
	}
	return nil
}

// mayAddSecondVoter: the only voter may get a second: when a third can follow at once, when it is
// to be stopped, and where a cluster is founded by two, who want it so.
func (g *membership) mayAddSecondVoter(only raft.ServerID) bool {
	return g.view.Founders() == 2 || g.promotable() >= 2 || g.drained(only)
}

// promotable counts the members that could be given a vote.
func (g *membership) promotable() int {
	count := 0
	for _, s := range g.servers {
		if s.Suffrage != raft.Voter && g.registered(s.ID) && g.caughtUp(s.ID) {
			count++
		}
	}
	return count
}

// drained reports whether a member is to be stopped.
func (g *membership) drained(id raft.ServerID) bool {
	node, _, err := transport.ParseServerID(id)
	return err == nil && g.view.Drained(metadata.NodeID(node))
}
