package transport

import (
	"github.com/hashicorp/raft"
)

// A replica that was away while another came into its group does not know that one. Raft gives
// no vote to a candidate that its latest configuration does not name as a voter (raft.go:1667,
// 1701, 1780), and so a majority can be there, hold everything, and never elect anybody: the
// group of 1, 2 and 3 became that of 1, 3 and 4 while 1 was away; 3 loses its disk, 4 asks 1.
// (Found by the simulator.)
//
// The Raft paper has servers vote for candidates that are not in their configuration (section
// 6): a configuration is used before it is committed, and what is safe follows from the logs and
// from one vote a term. Raft refuses them because of servers that have left and campaign again
// and again. Those are kept out by Belongs here, and by the leader that the others hear.

// admitVote has raft judge a candidate by its log alone, if that belongs to the group and is not
// known to raft as a voter: it skips the look at the configuration where a request has no id.
func (g *GroupTransport) admitVote(vote *raft.RequestVoteRequest, candidate raft.ServerID) {
	if g.isUnknownVoter(candidate) {
		vote.ID = nil
	}
}

// admitPreVote does the same for a pre-vote, where raft always looks: it is asked as by a voter
// that it knows. Nothing is stored of a pre-vote, and the answer goes to the candidate.
func (g *GroupTransport) admitPreVote(vote *raft.RequestPreVoteRequest, candidate raft.ServerID) {
	if !g.isUnknownVoter(candidate) {
		return
	}
	for _, server := range g.instance().GetConfiguration().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			vote.ID = []byte(server.ID)
			return
		}
	}
}

// isUnknownVoter reports whether a replica is one of the group, and this one has not heard that it
// got a vote.
func (g *GroupTransport) isUnknownVoter(id raft.ServerID) bool {
	if g.instance() == nil || g.config.Belongs == nil || !g.config.Belongs(id) {
		return false
	}
	role, known := g.suffrage(id)
	return !known || role != raft.Voter
}
