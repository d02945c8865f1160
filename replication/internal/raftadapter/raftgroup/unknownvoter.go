package raftgroup

import (
	"github.com/hashicorp/raft"
)

// A replica that was away while another joined its group does not know the new member. Raft grants
// no vote to a candidate that is not a voter in its latest configuration (raft.go:1667, 1701,
// 1780), so a majority can be up, hold everything, and never elect a leader. For example, the group
// {1, 2, 3} becomes {1, 3, 4} while 1 is away; then 3 loses its disk, and 4 asks 1 for a vote. (The
// simulator found this.)
//
// In the Raft paper, servers do vote for candidates outside their configuration (section 6): a
// configuration takes effect before it is committed, and safety follows from the logs and from one
// vote per term. The library rejects them to fend off removed servers that keep campaigning. Here
// those are kept out by Belongs, and by the leader that the other replicas hear from.

// admitVote makes raft evaluate a candidate by its log alone, if the candidate belongs to the group
// but raft does not know it as a voter. Raft skips the configuration check for a request without an
// ID.
func (e *elections) admitVote(vote *raft.RequestVoteRequest, candidate raft.ServerID) {
	if e.isUnknownVoter(candidate) {
		vote.ID = nil
	}
}

// admitPreVote does the same for a pre-vote. Raft always checks the configuration there, so the
// request is given the ID of a known voter. A pre-vote stores nothing, and the response goes to the
// real candidate.
func (e *elections) admitPreVote(vote *raft.RequestPreVoteRequest, candidate raft.ServerID) {
	if !e.isUnknownVoter(candidate) {
		return
	}
	for _, server := range e.local.instance().GetConfiguration().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			vote.ID = []byte(server.ID)
			return
		}
	}
}

// isUnknownVoter reports whether a replica belongs to the group, while this one has not learned
// that it is a voter.
func (e *elections) isUnknownVoter(id raft.ServerID) bool {
	if e.local.instance() == nil || e.local.config.Belongs == nil || !e.local.config.Belongs(id) {
		return false
	}
	role, known := e.local.suffrage(id)
	return !known || role != raft.Voter
}
