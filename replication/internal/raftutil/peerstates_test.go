package raftutil

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

func TestWhoCampaigns(t *testing.T) {
	members := []raft.ServerID{"1/a", "2/b", "3/c"}
	at := func(id raft.ServerID, term segment.Term, index segment.Index) transport.GroupUp {
		return transport.GroupUp{Replica: id, LastTerm: term, LastIndex: index}
	}
	led := func(s transport.GroupUp) transport.GroupUp {
		s.Leader = "9/z"
		return s
	}
	withholding := func(s transport.GroupUp) transport.GroupUp {
		s.Probation, s.Withholds = 1, true
		return s
	}
	for name, row := range map[string]struct {
		own     transport.GroupUp
		peers   []transport.GroupUp
		members []raft.ServerID
		want    bool
	}{
		"alone of three":              {at("1/a", 1, 1), nil, members, false},
		"single voter":                {at("1/a", 1, 1), nil, members[:1], true},
		"preferred of two equals":     {at("1/a", 1, 1), []transport.GroupUp{at("2/b", 1, 1)}, members, true},
		"second of two equals":        {at("2/b", 1, 1), []transport.GroupUp{at("1/a", 1, 1)}, members, false},
		"second with the longer log":  {at("2/b", 1, 2), []transport.GroupUp{at("1/a", 1, 1)}, members, true},
		"a higher term beats length":  {at("2/b", 2, 1), []transport.GroupUp{at("1/a", 1, 9)}, members, true},
		"a peer knows a leader":       {at("1/a", 1, 9), []transport.GroupUp{led(at("2/b", 1, 1))}, members, false},
		"it knows a leader itself":    {led(at("1/a", 1, 9)), []transport.GroupUp{at("2/b", 1, 1)}, members, false},
		"third is longer than first":  {at("1/a", 1, 1), []transport.GroupUp{at("3/c", 1, 2)}, members, false},
		"not a member":                {at("9/x", 5, 5), []transport.GroupUp{at("1/a", 1, 1), at("2/b", 1, 1)}, members, false},
		"a stranger does not count":   {at("1/a", 1, 1), []transport.GroupUp{at("9/x", 1, 1)}, members, false},
		"the longest gives no votes":  {at("2/b", 1, 1), []transport.GroupUp{withholding(at("1/a", 1, 9)), at("3/c", 1, 1)}, members, true},
		"its vote is missing":         {at("1/a", 1, 1), []transport.GroupUp{withholding(at("2/b", 1, 1))}, members, false},
		"it speaks of a leader":       {at("1/a", 1, 1), []transport.GroupUp{withholding(led(at("2/b", 1, 1))), at("3/c", 1, 1)}, members, false},
		"last in order, shortest two": {at("3/c", 3, 3), []transport.GroupUp{at("1/a", 2, 9), at("2/b", 3, 2)}, members, true},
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
	own := transport.GroupUp{Replica: "2/b", LastTerm: 1, LastIndex: 1}
	up.Record(transport.GroupUp{Replica: "3/c", LastTerm: 1, LastIndex: 1})
	if up.ShouldCampaign(own, members, func(id raft.ServerID) bool { return id == "1/a" }) {
		t.Error("campaigned before the preferred replica had spoken")
	}
	if !up.ShouldCampaign(own, members, nobody) {
		t.Error("did not campaign without it")
	}
}

func TestPeerThatWentAwayDoesNotCount(t *testing.T) {
	var up PeerStates
	up.Record(transport.GroupUp{Replica: "2/b", LastTerm: 1, LastIndex: 1})
	up.Forget("2/b")
	if up.ShouldCampaign(transport.GroupUp{Replica: "1/a", LastTerm: 1, LastIndex: 1}, []raft.ServerID{"1/a", "2/b", "3/c"}, nobody) {
		t.Error("one of three that are up campaigned")
	}
}

// TestOnePlaceForEachNode: a peer that uses many replica ids takes no more memory.
func TestOnePlaceForEachNode(t *testing.T) {
	var up PeerStates
	for i := range uint64(100) {
		for node := metadata.NodeID(1); node <= 2; node++ {
			if !up.Record(transport.GroupUp{Replica: transport.ServerID(node, i)}) {
				t.Fatalf("replica %d of node %d is no news", i, node)
			}
		}
	}
	if len(up.peers) != 2 || !up.Has(transport.ServerID(1, 99)) || up.Has(transport.ServerID(1, 98)) {
		t.Errorf("of two nodes it remembers %+v", up.peers)
	}
}
