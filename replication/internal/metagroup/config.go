package metagroup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// Config configures a Group.
type Config struct {
	// FS is the file system of the data directory.
	FS vfs.FS
	// Dir is DATA/metadata.
	Dir string
	// Node is the identity of the data directory. The group updates it.
	Node *datadir.Node
	// Mux connects the nodes. Open starts it; the caller closes it, after the group.
	Mux *transport.Mux
	// Router dispatches Raft's requests to the group.
	Router *raftgroup.Router
	// Stores opens the storage; BoltStores if nil.
	Stores datadir.StoreFactory
	// Join lists the RPC addresses of the cluster's first brokers, this one included. It is empty
	// for a single node.
	Join []string
	// FoundWithout is an address of Join that bootstrap does not wait for; empty for none.
	FoundWithout string
	// UpgradeWithout are brokers that are gone for good, for which package floor does not wait.
	UpgradeWithout []metadata.NodeID
	// Alone lets a single node serve although another cluster dials it as its own member.
	Alone bool
	// Written reports whether this node has stored entries of a partition since the last call. It must
	// not block. If nil, the start counter rises only hourly.
	Written func() bool
	// ExpectCluster, if set, is the only cluster that an empty disk joins through Join. It then
	// bootstraps none.
	ExpectCluster string
	// RPCAddress is the host:port that other brokers dial.
	RPCAddress string
	// KafkaAddress is the host:port that clients dial.
	KafkaAddress string
	// Advertise, if not nil, chooses both addresses instead. self is the address of Join at which
	// this node reached itself, or empty if it has not. It may block to resolve names.
	Advertise func(ctx context.Context, self string) (rpc, kafka string)
	// Listeners returns the listeners that the broker publishes.
	// It is called whenever the metadata changes and must not block. If nil, there are none.
	Listeners func() []metadata.Listener
	// Defaults returns this broker's values of the settings that delete data, which it publishes.
	// They may depend on those that the view has. May be nil.
	Defaults func(*metadata.View) map[string]string
	// BootstrapSwitches are the security switches of a cluster that this node bootstraps.
	BootstrapSwitches metadata.Switches
	// Rack is the failure domain, empty for none.
	Rack string
	// Version is the program's version.
	Version string
	// Timings are Raft's timeouts.
	Timings raftutil.Timings
	// SyncTime returns how long a sync takes if the cluster's disks are slow, and otherwise 0. It may be nil.
	SyncTime func() time.Duration
	// SnapshotEntries is how many log entries make Raft write a snapshot, and how many entries it
	// keeps after that; 8,192 if 0.
	SnapshotEntries uint64
	// VoterPatience is how long a voter may be absent before it loses its vote; 10 minutes if 0.
	VoterPatience time.Duration
	// Gone reports whether a broker has been down for so long that its replicas are replaced. It must not
	// block. May be nil.
	Gone func(*metadata.Broker) bool
	// Rank says which voter should lead. The leader hands over to one that ranks before it. May be nil.
	Rank raftutil.Rank
	// Logger must not be nil.
	Logger *slog.Logger
	// Fatal is called when the node must stop: its disk cannot be trusted, or the log holds a
	// command of a newer version. No lock is held during the call.
	Fatal func(error)
	// MakeRoom, if not nil, is called before a write that failed for lack of space is retried.
	MakeRoom func()
}

// complete fills in the defaults and validates the configuration.
func (c *Config) complete() error {
	if c.Stores == nil {
		c.Stores = datadir.BoltStores
	}
	if c.SnapshotEntries == 0 {
		c.SnapshotEntries = 8192
	}
	c.VoterPatience = cmp.Or(c.VoterPatience, defaultVoterPatience)
	c.Timings = raftutil.MetadataTimings(c.Timings)
	if c.SyncTime == nil {
		c.SyncTime = func() time.Duration { return 0 }
	}
	if c.Listeners == nil {
		c.Listeners = func() []metadata.Listener { return nil }
	}
	if c.Defaults == nil {
		c.Defaults = func(*metadata.View) map[string]string { return nil }
	}
	c.Join = normalize(c.Join)
	c.FoundWithout = strings.TrimSpace(c.FoundWithout)
	if len(c.Join) > metadata.MaxFounders {
		return fmt.Errorf("%d --join addresses, at most %d", len(c.Join), metadata.MaxFounders)
	}
	if c.FoundWithout != "" && !slices.Contains(c.Join, c.FoundWithout) {
		return fmt.Errorf("--found-without %s is none of the --join addresses %s", c.FoundWithout, orNone(c.Join))
	}
	if len(c.Join) == 0 {
		c.Advertise = nil // there is no list to find itself in
	}
	c.Version = announcedVersion(c.Version)
	return nil
}
