package replica

import (
	"cmp"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// BootstrapLog writes the group's first entry, the same on every replica, so that
// each of them can win the first election. It names those that it was created with,
// whatever is wanted by now: with others this replica could begin a second group. The
// metadata has them all until the group has reached another state; then it has had a
// leader, and the entry comes from that.
func BootstrapLog(l *log.Log, a datadir.Assignment) error {
	p := a.Topic.Partitions[a.Partition]
	if p.Reached > 0 {
		return nil
	}
	first := slices.DeleteFunc(p.Members(), func(r metadata.Replica) bool { return r.Index > 0 })
	slices.SortFunc(first, func(a, b metadata.Replica) int { return cmp.Compare(a.Node, b.Node) }) // preferences change
	var members raft.Configuration
	for _, r := range first {
		id := transport.ServerID(r.Node, r.Incarnation)
		members.Servers = append(members.Servers, raft.Server{
			Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)})
	}
	return AppendConfiguration(l, 1, members)
}

// AppendConfiguration ends the log of a replica that does not run with an entry that says
// who is in its group.
func AppendConfiguration(l *log.Log, term segment.Term, members raft.Configuration) error {
	store := &logStore{log: l, proposals: newProposalTable(), failed: func(error) {}, appended: func(*Proposal) {}}
	return store.StoreLog(&raft.Log{Index: uint64(l.LastIndex()) + 1, Term: uint64(term), Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(members)})
}
