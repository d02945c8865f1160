package membership

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// The actions of a step. Their texts appear in the log.
const (
	stepNone     = ""
	stepAdd      = "add without a vote"
	stepPromote  = "give a vote"
	stepRemove   = "remove"
	stepTransfer = "hand the leadership over"
	stepReport   = "done"
)

// step is one action toward the target, and the replica that it applies to.
type step struct {
	action string
	id     raft.ServerID
}

// groupState is the input from which a leader chooses the next step.
type groupState struct {
	self    raft.ServerID
	servers []raft.Server   // the committed configuration
	target  []raft.ServerID // by rank, and then in order of preference
	leaving []raft.ServerID
	// successors maps each lost replica to the replica that replaces it.
	successors map[raft.ServerID]raft.ServerID
	up         func(raft.ServerID) bool // reports whether the replica's node is connected
	holdsAll   func(raft.ServerID) bool // reports whether it holds all committed entries
}

// next returns the step to take now.
func (g *groupState) next() step {
	var voters []raft.ServerID
	votes := map[raft.ServerID]bool{} // for each member, whether it votes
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
			return step{stepAdd, id}
		case member && !vote && g.caughtUp(id):
			if lost, ok := g.lostPredecessor(id, voters); ok && g.safe(raftutil.Without(voters, lost)) {
				return step{stepRemove, lost}
			} else if !ok && g.safe(append(raftutil.Without(voters, id), id)) {
				return step{stepPromote, id}
			}
		}
	}
	if missing {
		return step{} // no member is removed before all target replicas vote
	}
	return g.removal(voters, votes)
}

// lastPeer returns the only other voter that is left after a step which removes a working voter. A
// machine that has just died counts as caught up for some seconds, and the group would be lost with it.
func (g *groupState) lastPeer(next step) (raft.ServerID, bool) {
	voters := raftutil.VoterIDs(g.servers)
	if next.action != stepRemove || !slices.Contains(voters, next.id) || !g.caughtUp(next.id) {
		return "", false
	}

	peers := raftutil.Without(raftutil.Without(voters, next.id), g.self)
	if len(peers) != 1 {
		return "", false
	}
	return peers[0], true
}

// lostPredecessor returns the lost voter that id replaces, if it is still a voter.
func (g *groupState) lostPredecessor(id raft.ServerID, voters []raft.ServerID) (raft.ServerID, bool) {
	i := slices.IndexFunc(voters, func(v raft.ServerID) bool { return v != g.self && g.successors[v] == id })
	if i < 0 {
		return "", false
	}
	return voters[i], true
}

// removal returns the next step once all target replicas vote.
func (g *groupState) removal(voters []raft.ServerID, votes map[raft.ServerID]bool) step {
	left := true
	for _, id := range g.leaving {
		vote, member := votes[id]
		left = left && !member
		if member && id != g.self && (!vote || g.safe(raftutil.Without(voters, id))) {
			return step{stepRemove, id}
		}
	}
	for _, s := range g.servers { // members that the metadata does not list
		if s.ID != g.self && !slices.Contains(g.target, s.ID) && !slices.Contains(g.leaving, s.ID) && (!votes[s.ID] || g.safe(raftutil.Without(voters, s.ID))) {
			return step{stepRemove, s.ID}
		}
	}
	if slices.Contains(g.leaving, g.self) {
		for _, id := range g.target {
			if g.caughtUp(id) {
				return step{stepTransfer, id}
			}
		}
		return step{}
	}
	if !left || len(g.servers) != len(g.target) {
		return step{}
	}
	return step{action: stepReport}
}

// caughtUp reports whether a replica is connected and holds all committed entries. The earlier
// acknowledgements of a lost replica do not count.
func (g *groupState) caughtUp(id raft.ServerID) bool {
	_, lost := g.successors[id]
	return id == g.self || !lost && g.up(id) && g.holdsAll(id)
}

// safe reports whether a majority of the given voters is caught up.
func (g *groupState) safe(voters []raft.ServerID) bool {
	ready := 0
	for _, id := range voters {
		if g.caughtUp(id) {
			ready++
		}
	}
	return ready > len(voters)/2
}

// successorIDs maps each lost replica of a partition to the replica that replaces it.
func successorIDs(p metadata.Partition) map[raft.ServerID]raft.ServerID {
	successors := map[raft.ServerID]raft.ServerID{}
	for _, lost := range p.Leaving {
		if next, ok := p.Successor(lost); ok {
			successors[raftgroup.ServerID(lost.Node, lost.Incarnation)] = raftgroup.ServerID(next.Node, next.Incarnation)
		}
	}
	return successors
}
