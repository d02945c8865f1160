package replication

import (
	"context"
	"log/slog"
	"time"

	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// MetaConfig configures a metadata group that runs without a Host.
type MetaConfig struct {
	// FS is the file system of the data directory.
	FS vfs.FS
	// Dir is DATA/metadata.
	Dir string
	// Node is the identity of the data directory; the group writes into it.
	Node *Node
	// Mux connects the nodes. OpenMetaGroup starts it; its owner closes it, after
	// the group.
	Mux *transport.Mux
	// Router leads raft's requests to the group.
	Router *raftgroup.Router
	// Stores opens the storage; BoltStores if nil.
	Stores StoreFactory
	// Join are the RPC addresses of the cluster's first brokers, this one's
	// included; none for a single node.
	Join []string
	// FoundWithout is an address of Join that will never come; empty for none.
	FoundWithout string
	// RPCAddress is what other brokers dial, host:port.
	RPCAddress string
	// KafkaAddress is what clients are told, host:port.
	KafkaAddress string
	// Advertise is Config.Advertise; may be nil.
	Advertise func(ctx context.Context, self string) (rpc, kafka string)
	// Rack is the failure domain, empty for none.
	Rack string
	// Version is the program's version.
	Version string
	// Timings are raft's clocks.
	Timings Timings
	// SnapshotEntries is how many log entries make raft write a snapshot, and how
	// many it keeps behind one; 8,192 if 0.
	SnapshotEntries uint64
	// VoterPatience is how long a voter may be away before another broker gets its vote;
	// 10 minutes if 0.
	VoterPatience time.Duration
	// Logger is needed.
	Logger *slog.Logger
	// Fatal is called when the node must stop: its disk cannot be trusted, or the
	// log holds a command of a newer version. Never with a lock held.
	Fatal func(error)
	// MakeRoom is called when a write had no space, before it is tried again; may be nil.
	MakeRoom func()
}

// MetaGroup is this node's member of the raft group that holds the cluster's metadata. All methods
// may be called concurrently.
type MetaGroup metagroup.Group

func (m *MetaGroup) inner() *metagroup.Group { return (*metagroup.Group)(m) }

// OpenMetaGroup starts the member, which bootstraps or joins its cluster in the background.
func OpenMetaGroup(ctx context.Context, config MetaConfig) (*MetaGroup, error) {
	group, err := metagroup.Open(ctx, metagroup.Config{
		FS:              config.FS,
		Dir:             config.Dir,
		Node:            config.Node.inner(),
		Mux:             config.Mux,
		Router:          config.Router,
		Stores:          config.Stores,
		Join:            config.Join,
		FoundWithout:    config.FoundWithout,
		RPCAddress:      config.RPCAddress,
		KafkaAddress:    config.KafkaAddress,
		Advertise:       config.Advertise,
		Rack:            config.Rack,
		Version:         config.Version,
		Timings:         config.Timings,
		SnapshotEntries: config.SnapshotEntries,
		VoterPatience:   config.VoterPatience,
		Logger:          config.Logger,
		Fatal:           config.Fatal,
		MakeRoom:        config.MakeRoom,
	})
	return (*MetaGroup)(group), err
}

// CaughtUp returns once the view holds every change that was acknowledged before the call.
func (m *MetaGroup) CaughtUp(ctx context.Context) error { return m.inner().CaughtUp(ctx) }

// Change commits a command through the leader, and returns its result and index once the view has
// it.
func (m *MetaGroup) Change(ctx context.Context, cmd metadata.Command) (metadata.Result, uint64, error) {
	return m.inner().Change(ctx, cmd)
}

// Close stops the member.
func (m *MetaGroup) Close() error { return m.inner().Close() }

// Leader returns the group's leader, if one is known.
func (m *MetaGroup) Leader() (metadata.NodeID, bool) { return m.inner().Leader() }

// Quorum asks the leader about the group's members.
func (m *MetaGroup) Quorum(ctx context.Context) (Quorum, error) { return m.inner().Quorum(ctx) }

// View returns the metadata as this node has applied it. A view never changes.
func (m *MetaGroup) View() *metadata.View { return m.inner().View() }

// Suspects returns the processes that this node has kept out of the cluster in the last seconds.
func (m *MetaGroup) Suspects() []Suspect { return m.inner().Guard().Outsiders() }

// Suspect is a process that tries to take part in the cluster, and is kept out.
type Suspect = claim.Outsider

// RestartReason says why only a restart can help this process, empty if it needs none.
func (m *MetaGroup) RestartReason() string { return m.inner().Guard().RestartReason() }

// Waiting says what keeps this node from being a member, empty if nothing does.
func (m *MetaGroup) Waiting() string { return m.inner().Waiting() }

// Watch makes a non-blocking send on ch whenever the view changes.
func (m *MetaGroup) Watch(ch chan<- struct{}) (cancel func()) { return m.inner().Watch(ch) }

// Quorum describes the metadata group as its leader sees it.
type Quorum = metagroup.Quorum

// QuorumMember is one member of a Quorum.
type QuorumMember = metagroup.QuorumMember

// MetaStores keep the metadata group's log, vote and snapshots on disk.
type MetaStores = datadir.MetaStores

// StoreFactory opens the MetaStores in a directory.
type StoreFactory = datadir.StoreFactory

// BoltStores is the default StoreFactory; see package metadb.
func BoltStores(fsys vfs.FS, dir string) (MetaStores, error) { return datadir.BoltStores(fsys, dir) }
