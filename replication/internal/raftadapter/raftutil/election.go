package raftutil

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/segment"
)

// ElectOneOf asks the successors of a leader that resigned term to campaign, one after the other,
// giving each timing.PeerGrace to be elected. A successor that has voted in a later term rejects the
// request, so it deposes no new leader. The request carries the resigned term, not the caller's
// current one: the disk may recover meanwhile, and the caller may follow the next leader.
func ElectOneOf(trans *raftgroup.Transport, stop <-chan struct{}, term segment.Term, successors []raft.ServerID, failed func(raft.ServerID, error)) {
	var asked sync.WaitGroup
	defer asked.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), timing.Campaign)
	defer cancel()
	for _, id := range successors {
		asked.Go(func() {
			if err := trans.RequestCampaign(ctx, id, term); err != nil {
				failed(id, err)
			}
		})
		select {
		case <-stop:
			return
		case <-time.After(timing.PeerGrace):
		}
	}
}

// VoterState is a voter's term, log end and configuration.
type VoterState struct {
	raftgroup.GroupUp
	Voters     []raft.ServerID // voters of the latest configuration, in preference order
	LastLeader raft.ServerID   // the leader that it follows or last followed
	Refusals   []raft.ServerID // voters that have refused it a vote in its term, or were refused one
	// GrantsVotes is also set for a replica that is no voter as far as it knows. It may have missed
	// its promotion, and the others then need its vote, which raft grants.
	GrantsVotes bool
}

// FollowsOnly reports whether the replica follows that leader or none.
func (st VoterState) FollowsOnly(leader raft.ServerID) bool {
	return st.Leader == leader || st.Leader == ""
}

// PreferredFirst sorts voters into preference order, which spreads a dead broker's leaderships over
// the others. Voters that preference does not name come last.
func PreferredFirst(voters, preference []raft.ServerID) {
	rank := func(id raft.ServerID) int {
		if i := slices.Index(preference, id); i >= 0 {
			return i
		}
		return len(preference)
	}
	slices.SortStableFunc(voters, func(a, b raft.ServerID) int { return rank(a) - rank(b) })
}
