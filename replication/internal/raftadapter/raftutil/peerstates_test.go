package raftutil

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

func TestWhoCampaigns(t *testing.T) {
	members := []raft.ServerID{"1/a", "2/b", "3/c"}
	at := func(id raft.ServerID, term segment.Term, index segment.Index) raftgroup.GroupUp {
		return raftgroup.GroupUp{Replica: id, LastTerm: term, LastIndex: index}
	}
	led := func(s raftgroup.GroupUp) raftgroup.GroupUp {
		s.Leader = "9/z"
		return s
	}
	withholding := func(s raftgroup.GroupUp) raftgroup.GroupUp {
		s.Probation, s.Withholds = 1, true
		return s
	}
	for name, row := range map[string]struct {
		own     raftgroup.GroupUp
		peers   []raftgroup.GroupUp
		members []raft.ServerID
		want    bool
	}{
		"alone of three":              {at("1/a", 1, 1), nil, members, false},
		"single voter":                {at("1/a", 1, 1), nil, members[:1], true},
		"preferred of two equals":     {at("1/a", 1, 1), []raftgroup.GroupUp{at("2/b", 1, 1)}, members, true},
		"second of two equals":        {at("2/b", 1, 1), []raftgroup.GroupUp{at("1/a", 1, 1)}, members, false},
		"second with the longer log":  {at("2/b", 1, 2), []raftgroup.GroupUp{at("1/a", 1, 1)}, members, true},
		"a higher term beats length":  {at("2/b", 2, 1), []raftgroup.GroupUp{at("1/a", 1, 9)}, members, true},
		"a peer knows a leader":       {at("1/a", 1, 9), []raftgroup.GroupUp{led(at("2/b", 1, 1))}, members, false},
		"it knows a leader itself":    {led(at("1/a", 1, 9)), []raftgroup.GroupUp{at("2/b", 1, 1)}, members, false},
		"third is longer than first":  {at("1/a", 1, 1), []raftgroup.GroupUp{at("3/c", 1, 2)}, members, false},
		"not a member":                {at("9/x", 5, 5), []raftgroup.GroupUp{at("1/a", 1, 1), at("2/b", 1, 1)}, members, false},
		"a stranger does not count":   {at("1/a", 1, 1), []raftgroup.GroupUp{at("9/x", 1, 1)}, members, false},
		"the longest gives no votes":  {at("2/b", 1, 1), []raftgroup.GroupUp{withholding(at("1/a", 1, 9)), at("3/c", 1, 1)}, members, true},
		"its vote is missing":         {at("1/a", 1, 1), []raftgroup.GroupUp{withholding(at("2/b", 1, 1))}, members, false},
		"it speaks of a leader":       {at("1/a", 1, 1), []raftgroup.GroupUp{withholding(led(at("2/b", 1, 1))), at("3/c", 1, 1)}, members, false},
		"last in order, shortest two": {at("3/c", 3, 3), []raftgroup.GroupUp{at("1/a", 2, 9), at("2/b", 3, 2)}, members, true},
	} {
		t.Run(name, func(t *testing.T) {
			var up PeerStates
			for _, s := range row.peers {
				up.Record(s)
			}
			if got := up.ShouldCampaign(row.own, row.members, nobody); got != row.want {
				t.Errorf("shouldCampaign: %v, want %v", got, row.want)
			}
		})
	}
}

func nobody(raft.ServerID) bool { return false }

// TestConnectedReplicaIsWaitedFor: the preferred replica of a new group leads it,
// though the two others happened to be up a millisecond before it.
func TestConnectedReplicaIsWaitedFor(t *testing.T) {
	var up PeerStates
	members := []raft.ServerID{"1/a", "2/b", "3/c"}
	own := raftgroup.GroupUp{Replica: "2/b", LastTerm: 1, LastIndex: 1}
	up.Record(raftgroup.GroupUp{Replica: "3/c", LastTerm: 1, LastIndex: 1})
	if up.ShouldCampaign(own, members, func(id raft.ServerID) bool { return id == "1/a" }) {
		t.Error("campaigned before the preferred replica had spoken")
	}
	if !up.ShouldCampaign(own, members, nobody) {
		t.Error("did not campaign without it")
	}
}

func TestPeerThatWentAwayDoesNotCount(t *testing.T) {
	var up PeerStates
	up.Record(raftgroup.GroupUp{Replica: "2/b", LastTerm: 1, LastIndex: 1})
	up.Forget("2/b")
	if up.ShouldCampaign(raftgroup.GroupUp{Replica: "1/a", LastTerm: 1, LastIndex: 1}, []raft.ServerID{"1/a", "2/b", "3/c"}, nobody) {
		t.Error("one of three that are up campaigned")
	}
}

// TestOnePlaceForEachNode: a peer that uses many replica ids takes no more memory.
func TestOnePlaceForEachNode(t *testing.T) {
	var up PeerStates
	for i := range uint64(100) {
		for node := metadata.NodeID(1); node <= 2; node++ {
			if !up.Record(raftgroup.GroupUp{Replica: raftgroup.ServerID(node, i)}) {
				t.Fatalf("replica %d of node %d is no news", i, node)
			}
		}
	}
	if len(up.peers) != 2 || !up.Has(raftgroup.ServerID(1, 99)) || up.Has(raftgroup.ServerID(1, 98)) {
		t.Errorf("of two nodes it remembers %+v", up.peers)
	}
}

// TestWhichReportsGetAReply: which reports of a peer get a reply.
func TestWhichReportsGetAReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u PeerStates
		for i, test := range []struct {
			wait   time.Duration
			said   raftgroup.GroupUp
			answer bool
		}{
			{0, raftgroup.GroupUp{Replica: "2/b", Term: 1}, true},
			{time.Hour, raftgroup.GroupUp{Replica: "2/b", Term: 1}, false},
			{0, raftgroup.GroupUp{Replica: "2/b", Term: 2}, false}, // of an election that an answer may have begun
			{0, raftgroup.GroupUp{Replica: "2/b", Term: 2, LastIndex: 1}, true},
			{0, raftgroup.GroupUp{Replica: "2/b", Term: 2, Probation: 1}, true},
			{0, raftgroup.GroupUp{Replica: "2/b", Term: 3, Probation: 1}, false},
			{replyInterval, raftgroup.GroupUp{Replica: "2/b", Term: 3, Probation: 1}, true},
			{0, raftgroup.GroupUp{Replica: "2/b", Term: 3, Probation: 1}, false},
		} {
			time.Sleep(test.wait)
			if u.Record(test.said) != test.answer {
				t.Errorf("word %d: answered: %t", i, !test.answer)
			}
		}
	})
}

// TestLongest: for which log a replica on hard probation may vote.
func TestLongest(t *testing.T) {
	up := func(id raft.ServerID, probation, term segment.Term, index segment.Index) raftgroup.GroupUp {
		return raftgroup.GroupUp{Replica: id, Probation: probation, LastTerm: term, LastIndex: index}
	}
	follows := func(who raftgroup.GroupUp, leader raft.ServerID, in segment.Term) raftgroup.GroupUp {
		who.Leader, who.Term = leader, in
		return who
	}
	silent := func(id raft.ServerID) bool { return id == "5/e" }
	voters := []raft.ServerID{"1/a", "2/b", "3/c"}
	for _, test := range []struct {
		name   string
		own    raftgroup.GroupUp
		voters []raft.ServerID
		peers  []raftgroup.GroupUp
		want   *LogEnd
	}{
		{"the only voter", up("1/a", 5, 5, 10), voters[:1], nil, &LogEnd{5, 10}},
		{"one is missing", up("1/a", 5, 5, 10), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 9)}, nil},
		{"a stranger instead", up("1/a", 5, 5, 10), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 9), up("4/d", 0, 5, 9)}, nil},
		{"the others can do it", up("1/a", 5, 5, 10), voters, []raftgroup.GroupUp{up("2/b", 0, 5, 9), up("3/c", 0, 5, 9)}, nil},
		{"its own", up("1/a", 5, 5, 10), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 9), up("3/c", 0, 4, 90)}, &LogEnd{5, 10}},
		{"one in no doubt", up("1/a", 5, 5, 10), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 9), up("3/c", 0, 6, 3)}, &LogEnd{6, 3}},
		{"one in doubt", up("1/a", 5, 5, 10), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 11), up("3/c", 0, 5, 3)}, &LogEnd{5, 11}},
		{"no voter itself", up("4/d", 5, 5, 10), voters[:1], []raftgroup.GroupUp{up("1/a", 5, 5, 11)}, nil},
		{"one knows a leader", up("1/a", 5, 5, 10), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "2/b", 6)}, nil},
		{"one knows this as its leader", up("1/a", 5, 5, 10), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "1/a", 6)}, &LogEnd{5, 10}},
		{"it knows a leader", follows(up("1/a", 5, 5, 10), "3/c", 6), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "", 6)}, nil},
		{"it knows one that was", follows(up("1/a", 5, 5, 10), "3/c", 6), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 9), follows(up("3/c", 0, 5, 9), "", 7)}, &LogEnd{5, 10}},
		{"it leads", follows(up("1/a", 5, 5, 10), "1/a", 6), voters, []raftgroup.GroupUp{up("2/b", 5, 5, 9), up("3/c", 0, 5, 9)}, nil},
		{"one is lost for ever", up("1/a", 5, 5, 10), []raft.ServerID{"1/a", "2/b", "5/e"}, []raftgroup.GroupUp{up("2/b", 0, 5, 11), up("5/e", 0, 6, 9)}, &LogEnd{5, 11}},
	} {
		var u PeerStates
		for _, peer := range test.peers {
			u.Record(peer)
		}
		if got := u.Longest(test.own, test.voters, silent, time.Time{}); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
		if got := u.Longest(test.own, test.voters, silent, time.Now().Add(time.Hour)); len(test.voters) > 1 && got != nil {
			t.Errorf("%s: %v, by what was said before there was a leader", test.name, got)
		}
	}
}

// TestPresentCountsVotersInDoubt: who must be there before a replica on probation may give up hope.
func TestPresentCountsVotersInDoubt(t *testing.T) {
	ids := []raft.ServerID{"1/a", "2/b", "3/c", "4/d", "5/e"}
	for _, test := range []struct {
		name    string
		members int
		peers   map[raft.ServerID]segment.Term // their probation
		want    [2]int
		lost    raft.ServerID
	}{
		{name: "alone", members: 3},
		{"one that votes", 3, map[raft.ServerID]segment.Term{"2/b": 0}, [2]int{1, 0}, ""},
		{"one that does not", 3, map[raft.ServerID]segment.Term{"2/b": 4}, [2]int{1, 1}, ""},
		{"itself and a stranger", 3, map[raft.ServerID]segment.Term{"1/a": 4, "9/f": 4}, [2]int{0, 0}, ""},
		{"of five", 5, map[raft.ServerID]segment.Term{"2/b": 4, "3/c": 4, "5/e": 0}, [2]int{3, 2}, ""},
		{"one that is lost for ever", 3, map[raft.ServerID]segment.Term{"2/b": 0, "3/c": 0}, [2]int{1, 1}, "3/c"},
	} {
		var u PeerStates
		for id, probation := range test.peers {
			u.Record(raftgroup.GroupUp{Replica: id, Probation: probation})
		}
		present, doubtful := u.Present(ids[:test.members], "1/a", func(id raft.ServerID) bool { return id == test.lost })
		if got := [2]int{present, doubtful}; got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}
