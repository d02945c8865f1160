package raftutil

import (
	"cmp"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
)

// A Rank is lower the more a broker should lead; package election/ranking provides it. A nil Rank
// finds all brokers equal.
type Rank func(metadata.NodeID) int

// Of returns the rank of a replica's broker.
func (r Rank) Of(id raft.ServerID) int {
	if r == nil {
		return 0
	}
	node, _, _ := raftgroup.ParseServerID(id) // only brokers' ids get into a configuration
	return r(node)
}

// Sort puts the replicas on the best brokers first. Equals keep their order.
func (r Rank) Sort(ids []raft.ServerID) {
	slices.SortStableFunc(ids, func(a, b raft.ServerID) int { return cmp.Compare(r.Of(a), r.Of(b)) })
}

// LongestFirst sorts replicas by descending match index, and equal logs by rank.
func (r Rank) LongestFirst(ids []raft.ServerID, matches map[raft.ServerID]progress.Match) {
	r.Sort(ids)
	slices.SortStableFunc(ids, func(a, b raft.ServerID) int { return cmp.Compare(matches[b].Index, matches[a].Index) })
}
