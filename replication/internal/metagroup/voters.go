package metagroup

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// More voters tolerate more failures, with one exception. Two have no quorum without each other, so
// a group of two fails with either broker, whereas a group of one fails with only one of them. So a
// cluster that grows from one broker keeps one voter until there are three, and in a cluster that
// shrinks to two, a drained broker loses its vote before it is stopped.
//
// A dead voter is a burden: while it counts, each majority needs one more of the others. Its vote
// goes to a non-voter if there is one. An even number of voters is safer without it in any case.

// absences tracks how long each member has been disconnected or has lagged the commit index.
type absences struct {
	last time.Time // of the previous update
	of   map[raft.ServerID]time.Duration
}

func newAbsences(now time.Time) absences {
	return absences{last: now, of: map[raft.ServerID]time.Duration{}}
}

// update adds the time since the previous one, at most maxAbsence, to each absent member.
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

// demotion returns the step that takes a vote away, or nil. It demotes a voter that has been absent
// for too long, if another member can get the vote or the number of voters is even, and the drained
// one of two voters. The broker stays a member, and may be promoted when it is back.
func (g *membership) demotion(voters []raft.ServerID) *memberStep {
	even := len(voters)%2 == 0
	for _, id := range voters {
		long, drained := g.absentTooLong(id) && (even || g.promotable() > 0), len(voters) == 2 && g.drained(id) && !g.drained(raftutil.Without(voters, id)[0])
		switch {
		case !long && !drained, !g.hasQuorum(raftutil.Without(voters, id)):
			continue
		case id == g.self: // a leader must be a voter
			return &memberStep{what: "handing over", id: id}
		}
		return &memberStep{"taking the vote of", id, func(r *raft.Raft, previous uint64) raft.IndexFuture {
			return r.DemoteVoter(id, previous, memberTimeout)
		}}
	}
	return nil
}

// promotion returns the step that gives a caught-up member a vote, or nil.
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

// mayAddSecondVoter reports whether a single voter may be joined by a second: if a third can follow
// at once, if the first is to be stopped, or if the operator bootstraps a cluster of two.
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
