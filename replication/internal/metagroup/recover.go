package metagroup

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/state/metadb"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Forced recovery is for a metadata group that has lost the majority of its voters for good. On an
// operator's command, the group continues from the log of one broker. That broker must be stopped,
// since the command works on its data directory. In one write, it appends to the log:
//
//   - A configuration in which that broker is the only voter. The broker elects itself at its next
//     start, and commits all that its log holds.
//   - For each broker that was given up, the registration of a disk that does not exist. This
//     retires the disk that it had: should that come back after all, the cluster rejects it, and
//     its broker joins as a new, empty one. Two such brokers could otherwise continue as the old
//     group. They still can until they hear from this cluster, so it has to run before they do.
//
// The other members of the old group come back unchanged, and follow. Their logs must not be ahead
// of this one, so the operator has to choose the log with the highest last entry, by term and then
// by index. That log holds every committed change that any of them has, by Raft's own argument (a
// log that ends in a later term comes from a leader that had them all). A broker that has applied
// more since it started, or has created a replica from such an entry, stops rather than forget it
// (failStop.DeleteRange). It cannot tell if it is sent a snapshot instead of entries; it then keeps
// the replicas that the snapshot does not name.
//
// raft.RecoverCluster would not do: it leaves a snapshot and no log, and a broker whose own log has
// another entry at that index would be sent the snapshot again and again.

// Errors of a forced recovery. Nothing was changed.
var (
	// ErrHasQuorum means that the brokers that are not given up are a majority.
	ErrHasQuorum = errors.New("the cluster's metadata has a quorum")
	// ErrNoMember means that the directory holds no metadata from which a cluster could continue.
	ErrNoMember = errors.New("the data folder holds no metadata of a cluster")
)

// MetadataMember is a broker as a survivor's log knows it. Its JSON is shown to operators: fields
// may be added, never renamed.
type MetadataMember struct {
	// Node is the broker.
	Node metadata.NodeID `json:"node"`
	// Address is the broker's RPC address; empty if it is not registered.
	Address string `json:"address"`
	// Voter is set if the broker votes in the metadata group.
	Voter bool `json:"voter"`
}

// MetadataSurvivor is the metadata in the data directory of a stopped broker. Its methods must not
// be called concurrently.
type MetadataSurvivor struct {
	// Cluster is the cluster's id, Node the broker.
	Cluster string
	Node    metadata.NodeID
	// LastTerm and LastIndex identify the last entry of its log. Of several survivors, choose the
	// one with the highest term, and among equals the one with the highest index.
	LastTerm  segment.Term
	LastIndex segment.Index
	// Members are the brokers that the log knows, ascending.
	Members []MetadataMember

	node   *datadir.Node
	stores datadir.MetaStores
	view   *metadata.View
}

// OpenMetadataSurvivor locks the data directory of a broker, which fails if the broker runs, and
// reads its metadata without changing the content. stores is datadir.BoltStores if nil. The caller
// must Close the survivor.
func OpenMetadataSurvivor(fsys vfs.FS, dir string, stores datadir.StoreFactory) (*MetadataSurvivor, error) {
	own, err := datadir.Inspect(fsys, dir)
	if err != nil {
		return nil, err
	}
	s := &MetadataSurvivor{Cluster: own.ClusterID(), Node: own.ID(), node: own}
	s.stores, err = openStoppedStores(own, stores)
	if err == nil {
		err = s.read()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// UsesSecurity reports whether, as far as this broker knows, the cluster has ever had users, ACLs,
// revoked certificates or security switches. A recovery may undo their last changes.
func (s *MetadataSurvivor) UsesSecurity() bool {
	v := s.view
	return max(v.UsersVersion(), v.ACLsVersion(), v.RevokedVersion(), v.SwitchesVersion(), s.node.State().Switches.Version) > 0
}

// Close closes the stores and unlocks the directory.
func (s *MetadataSurvivor) Close() error {
	var err error
	if s.stores != nil {
		err = s.stores.Close()
	}
	return errors.Join(err, s.node.Close())
}

// read computes the state and the members at the end of the log. Uncommitted entries count: this
// broker is to lead, and will commit them.
func (s *MetadataSurvivor) read() error {
	state, last, servers, err := newestSnapshot(s.stores.Snapshots())
	if err != nil {
		return err
	}
	end, err := s.stores.LastIndex()
	if err != nil {
		return fmt.Errorf("read the metadata log: %w", err)
	}
	for index := last.Index + 1; index <= end; index++ {
		var entry raft.Log
		if err := s.stores.GetLog(index, &entry); err != nil {
			return fmt.Errorf("read entry %d of the metadata log: %w", index, err)
		}
		last = entry
		switch entry.Type {
		case raft.LogCommand:
			if _, err := state.Apply(index, entry.Data); err != nil {
				return fmt.Errorf("entry %d of the metadata log: %w", index, err)
			}
		case raft.LogConfiguration:
			servers = raft.DecodeConfiguration(entry.Data).Servers
		}
	}
	s.view, s.LastTerm, s.LastIndex = state.View(), segment.Term(last.Term), segment.Index(last.Index)
	s.listMembers(raftutil.VoterIDs(servers))
	if len(s.voters()) == 0 || s.view.ClusterID() != s.Cluster {
		return fmt.Errorf("%w: its log knows no voters of cluster %s", ErrNoMember, s.Cluster)
	}
	return nil
}

// newestSnapshot restores the newest readable snapshot, as Raft does. It returns an empty state if
// there are no snapshots.
func newestSnapshot(snapshots raft.SnapshotStore) (state *metadata.State, last raft.Log, servers []raft.Server, err error) {
	all, err := snapshots.List()
	if err != nil {
		return nil, last, nil, fmt.Errorf("list the snapshots of the metadata: %w", err)
	}
	for _, snapshot := range all {
		state = metadata.NewState()
		meta, content, failed := snapshots.Open(snapshot.ID)
		if failed == nil {
			failed = errors.Join(state.Restore(content), content.Close())
		}
		if failed == nil {
			return state, raft.Log{Index: meta.Index, Term: meta.Term}, meta.Configuration.Servers, nil
		}
		err = errors.Join(err, fmt.Errorf("read snapshot %s of the metadata: %w", snapshot.ID, failed))
	}
	return metadata.NewState(), last, nil, err
}

func (s *MetadataSurvivor) listMembers(voters []raft.ServerID) {
	for b := range s.view.Brokers() {
		s.Members = append(s.Members, MetadataMember{Node: b.Node, Address: b.RPCAddress})
	}
	for _, id := range voters {
		node, _, err := raftgroup.ParseServerID(id)
		if err != nil {
			continue
		}
		i := slices.IndexFunc(s.Members, func(m MetadataMember) bool { return m.Node == node })
		if i < 0 {
			i, s.Members = len(s.Members), append(s.Members, MetadataMember{Node: node})
		}
		s.Members[i].Voter = true
	}
	slices.SortFunc(s.Members, func(a, b MetadataMember) int { return int(a.Node) - int(b.Node) })
}

func (s *MetadataSurvivor) voters() (nodes []metadata.NodeID) {
	for _, m := range s.Members {
		if m.Voter {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// Missing returns how many more voters have to be given up before the metadata can be recovered.
// While it is above 0, the remaining brokers can elect a leader. It returns a [*metadata.Refusal]
// if gone has this broker, or one that the metadata does not know.
func (s *MetadataSurvivor) Missing(gone []metadata.NodeID) (int, error) {
	for _, node := range gone {
		switch {
		case node == s.Node:
			return 0, &metadata.Refusal{Code: metadata.InvalidReplicas, Detail: fmt.Sprintf("broker %d is the one whose metadata is to go on", node)}
		case !slices.ContainsFunc(s.Members, func(m MetadataMember) bool { return m.Node == node }):
			return 0, &metadata.Refusal{Code: metadata.UnknownBroker, Detail: fmt.Sprintf("no broker %d is registered", node)}
		}
	}
	voters := s.voters()
	left := slices.DeleteFunc(slices.Clone(voters), func(n metadata.NodeID) bool { return slices.Contains(gone, n) })
	return max(0, len(left)-len(voters)/2), nil
}

// Recover makes this broker the only voter of the metadata group, from its next start on. gone
// lists the brokers whose disks are given up: no process may run on them now, and one that comes
// back later is a new, empty broker. Acknowledged metadata changes that are not in this log are
// lost. Afterwards the survivor can only be closed.
func (s *MetadataSurvivor) Recover(gone []metadata.NodeID) error {
	missing, err := s.Missing(gone)
	if err != nil {
		return err
	}
	if missing > 0 {
		return fmt.Errorf("%w: without %s, %d of its %d voters are left", ErrHasQuorum, raftutil.FormatBrokers(gone), len(s.voters())/2+missing, len(s.voters()))
	}
	term, err := storedTerm(s.stores)
	if err != nil {
		return err
	}
	term = max(term, uint64(s.LastTerm)) + RecoveryTerms
	if err := s.node.RaiseFormat(); err != nil {
		return err
	}
	if err := s.node.RaiseLevel(s.view.TargetLevel()); err != nil {
		return err
	}
	entries, err := s.recoveryEntries(term, gone)
	if err != nil {
		return err
	}
	// Store the term first: Raft must not find an entry of a higher term.
	if err := s.stores.SetUint64(votes.KeyCurrentTerm, term); err != nil {
		return fmt.Errorf("store the term of the metadata group: %w", err)
	}
	if err := s.stores.StoreLogs(entries); err != nil {
		return fmt.Errorf("end the metadata log: %w", err)
	}
	return s.node.BeginHistory()
}

// RecoveryTerms is how far a forced recovery raises the term above all that the survivor remembers.
// The others may have held elections that it has not heard of, and none of their logs may outrank
// this one.
const RecoveryTerms = 1000

// recoveryEntries returns the entries that Recover appends to the survivor's log.
func (s *MetadataSurvivor) recoveryEntries(term uint64, gone []metadata.NodeID) ([]*raft.Log, error) {
	id := raftgroup.ServerID(s.Node, uint64(s.node.Incarnation()))
	alone := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)}}}
	entries := []*raft.Log{{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(alone)}}
	commands := skipIDs(s.view, s.Node)
	var placeholders []*metadata.RegisterBroker
	for _, node := range gone {
		if b, registered := s.view.Broker(node); registered { // else its disks are retired
			placeholder := &metadata.RegisterBroker{Node: node, Incarnation: datadir.NewIncarnation(), Replaces: b.Incarnation,
				Start: 1, Session: newSession(), RPCAddress: b.RPCAddress, KafkaAddress: b.KafkaAddress, Rack: b.Rack,
				Version: placeholderVersion(b, s.node.Level())}
			commands, placeholders = append(commands, placeholder), append(placeholders, placeholder)
		}
	}
	for i, c := range slices.Concat(commands, keepLevel(s.view, s.node.Level(), placeholders)) {
		encode := s.view.EncodeCommand
		if i >= len(commands) { // they set the level that the view lacks
			encode = metadata.EncodeCommand
		}
		command, err := encode(metadata.Origin{}, c)
		if err != nil {
			return nil, err
		}
		entries = append(entries, &raft.Log{Type: raft.LogCommand, Data: command})
	}
	for i, entry := range entries {
		entry.Index, entry.Term = uint64(s.LastIndex)+1+uint64(i), term
	}
	return entries, nil
}

// StoredMetadata returns the identity of the metadata stores in a data directory, and the view at
// the end of their log. It changes nothing.
func StoredMetadata(fsys vfs.FS, dir string) (datadir.StoreIdentity, *metadata.View, error) {
	db, err := metadb.Read(fsys, filepath.Join(dir, datadir.MetadataName))
	if err != nil {
		return datadir.StoreIdentity{}, nil, err
	}
	identity, err := datadir.ReadIdentity(db)
	s := MetadataSurvivor{Cluster: identity.Cluster, stores: db}
	if err = cmp.Or(err, s.read()); err != nil {
		return identity, nil, err
	}
	return identity, s.view, nil
}

// MayBeRecovered reports whether the metadata may have been through a forced recovery, which
// leaves the group in a term above RecoveryTerms.
func (m *Group) MayBeRecovered() bool {
	in := m.current()
	return in == nil || in.raft.CurrentTerm() > RecoveryTerms
}
