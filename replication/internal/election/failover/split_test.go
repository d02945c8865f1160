package failover

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Node 1 polls. A vote is split if neither side has a majority among the voters that agree.
func TestWhichVotesAreSplit(t *testing.T) {
	for name, c := range map[string]struct {
		voters, agreeing metadata.NodeID // both are counted from node 1
		refusals         []raft.ServerID
		split            bool
	}{
		"no refusal":                       {3, 2, nil, false},
		"the only other voter":             {3, 2, []raft.ServerID{serverID(2)}, true},
		"a voter that does not agree":      {3, 2, []raft.ServerID{serverID(3)}, false},
		"a third voter may still grant":    {3, 3, []raft.ServerID{serverID(2)}, false},
		"the other two may have elected":   {3, 3, []raft.ServerID{serverID(2), serverID(3)}, false},
		"two against two":                  {5, 4, []raft.ServerID{serverID(2), serverID(3)}, true},
		"three of five may still be found": {5, 4, []raft.ServerID{serverID(2)}, false},
	} {
		s := &groupPoll{}
		s.Refusals = c.refusals
		for id := range c.voters {
			s.Voters = append(s.Voters, serverID(id+1))
		}
		for _, voter := range s.Voters[:c.agreeing] {
			s.agreements = append(s.agreements, raftgroup.Agreement{Replica: voter})
		}

		if got := s.isSplit(); got != c.split {
			t.Errorf("%s: split is %v, want %v", name, got, c.split)
		}
	}
}

// After a split vote on slow disks, only the first choice campaigns sooner. If the second did too, it
// would overtake that election.
func TestSplitVoteHurriesOnlyTheFirstChoice(t *testing.T) {
	const (
		slack = timing.SlowElection

		noSplit      = 0
		campaignTerm = 5
		ownElection  = campaignTerm + 1
	)

	wait := func(place int, splitTerm segment.Term) time.Duration {
		turn := &turn{step: timing.PeerGrace, since: time.Now(), place: place, voters: 2, splitTerm: splitTerm,
			campaigns: 1, campaignPlace: place, campaignTerm: campaignTerm}
		return turn.due(slack).Sub(turn.since)
	}

	if got := wait(0, ownElection); got != timing.Election {
		t.Errorf("the first choice waits %v after a split vote, want %v", got, timing.Election)
	}
	if got := wait(0, noSplit); got < 2*slack {
		t.Errorf("the first choice waits only %v for an election that is under way", got)
	}
	if got := wait(0, campaignTerm); got < 2*slack {
		t.Errorf("the first choice waits only %v after a split that preceded its campaign", got)
	}
	if got, want := wait(1, ownElection), wait(1, noSplit); got != want {
		t.Errorf("the second choice waits %v after a split vote, want %v", got, want)
	}
}
