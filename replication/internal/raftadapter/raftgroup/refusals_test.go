package raftgroup

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// Candidate and voter both remember a refused vote, for its term alone. A granted one is no refusal.
func TestRefusalsOfATerm(t *testing.T) {
	const grantedIn, refusedIn = 3, 4

	network := newFakeNetwork(t)
	voter, candidate := newEndpoint(t, network, 1, Config{}), newEndpoint(t, network, 2, Config{})
	voter.answer(t, func(request any) any {
		term := request.(*raft.RequestVoteRequest).Term
		return &raft.RequestVoteResponse{Term: term, Granted: term == grantedIn}
	})
	ask := func(term uint64) {
		t.Helper()
		err := candidate.RequestVote(voter.local.config.LocalID, "", &raft.RequestVoteRequest{Term: term}, &raft.RequestVoteResponse{})
		if err != nil {
			t.Fatal(err)
		}
	}
	want := func(e *endpoint, term segment.Term, voters ...raft.ServerID) {
		t.Helper()
		if got := e.Refusals(term); !slices.Equal(got, voters) {
			t.Errorf("%s has the refusals %v in term %d, want %v", e.local.config.LocalID, got, term, voters)
		}
	}

	ask(grantedIn)
	want(candidate, grantedIn)
	want(voter, grantedIn)

	ask(refusedIn)
	ask(refusedIn)
	ask(grantedIn - 1) // a late request, which is refused too
	want(candidate, refusedIn, voter.local.config.LocalID)
	want(voter, refusedIn, candidate.local.config.LocalID)
	want(candidate, refusedIn+1)
}
