package raftutil

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// LongestFirst puts those first that have acknowledged most; ties stay as they are.
func LongestFirst(ids []raft.ServerID, matches map[raft.ServerID]transport.Match) {
	slices.SortStableFunc(ids, func(a, b raft.ServerID) int { return cmp.Compare(matches[b].Index, matches[a].Index) })
}

// ElectOneOf asks the successors to a leadership that was given up to campaign, one
// after the other. Each has SecondChoice to be elected; whoever has voted in a term
// later than the one that was given up refuses the request, so that it deposes nobody.
// The disk may come back meanwhile, and this replica follow the next leader: its own
// term says nothing then.
func ElectOneOf(facade *transport.GroupTransport, stop <-chan struct{}, term segment.Term, successors []raft.ServerID, failed func(raft.ServerID, error)) {
	var asked sync.WaitGroup
	defer asked.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), stuckCampaign)
	defer cancel()
	for _, id := range successors {
		asked.Go(func() {
			if err := facade.RequestCampaign(ctx, id, term); err != nil {
				failed(id, err)
			}
		})
		select {
		case <-stop:
			return
		case <-time.After(SecondChoice):
		}
	}
}

const (
	// CampaignTimeout bounds how long raft may take to begin an election.
	CampaignTimeout = 5 * time.Second
	// SecondChoice is how long replicas on connected nodes are waited for before
	// those that spoke decide without them.
	SecondChoice = 300 * time.Millisecond
	// FirstChoice is how long a group that was never led waits for its preferred replica.
	FirstChoice = 2 * time.Second
	// ElectionPatience is how long a group may lack a leader before the failure detector starts
	// an election.
	ElectionPatience = time.Second
	// MaxVoting bounds the time for that: a disk that was slow once may be quick by now, and
	// there is nothing else to learn it from than the next election.
	MaxVoting = 3 * time.Second
	// stuckCampaign bounds how long one follower may take to begin an election.
	stuckCampaign = 5 * time.Second
)

// VoterState is a replica with a vote.
type VoterState struct {
	transport.GroupUp
	Voters     []raft.ServerID // of the latest configuration, in its order
	LastLeader raft.ServerID   // the leader it followed last, now or before its time-out
}

// FollowsOnly reports whether the replica has no leader but that one.
func (st VoterState) FollowsOnly(leader raft.ServerID) bool {
	return st.Leader == leader || st.Leader == ""
}

// PreferredFirst brings voters into an order of preference, which spreads what a dead broker
// led over the others. Those that it does not name come last.
func PreferredFirst(voters, preference []raft.ServerID) {
	rank := func(id raft.ServerID) int {
		if i := slices.Index(preference, id); i >= 0 {
			return i
		}
		return len(preference)
	}
	slices.SortStableFunc(voters, func(a, b raft.ServerID) int { return rank(a) - rank(b) })
}
