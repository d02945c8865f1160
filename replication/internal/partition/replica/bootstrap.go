package replica

import (
	"cmp"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// BootstrapLog writes the group's first entry. It is the same on every replica, so that any of them
// can win the first election. The entry names the replicas that the partition was created with, not
// the current assignment: with other members this replica could start a second group. The metadata
// keeps all original replicas until the group has reached another configuration. By then the group
// has had a leader, which replicates the entry, so BootstrapLog writes nothing.
func BootstrapLog(l *log.Log, a datadir.Assignment) error {
	p := a.Topic.Partitions[a.Partition]
	if p.Reached > 0 {
		return nil
	}
	first := slices.DeleteFunc(p.Members(), func(r metadata.Replica) bool { return r.Index > 0 })
	// the preference order can change
	slices.SortFunc(first, func(a, b metadata.Replica) int { return cmp.Compare(a.Node, b.Node) })
	var members raft.Configuration
	for _, r := range first {
		id := raftgroup.ServerID(r.Node, r.Incarnation)
		members.Servers = append(members.Servers, raft.Server{
			Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)})
	}
	return AppendConfiguration(l, 1, members)
}

// AppendConfiguration appends a configuration entry to the log of a replica that is not running.
func AppendConfiguration(l *log.Log, term segment.Term, members raft.Configuration) error {
	store := &logStore{log: l, proposals: newProposalTable(), failed: func(error) {}, appended: func(*Proposal) {}}
	return store.StoreLog(&raft.Log{Index: uint64(l.LastIndex()) + 1, Term: uint64(term), Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(members)})
}
