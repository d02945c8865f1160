package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/rpctls"
	"github.com/millrace/millrace/replication/internal/state/metadb"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// A reset is the remedy for datadir.ErrOwnFile. It gives the directory a new incarnation, as
// package metagroup does by itself for a node that has lost its metadata. Each step is durable
// before the next:
//
//  1. node.json is copied into the quarantine.
//  2. node.json names a new incarnation, and says that it is a member. From here on nothing can
//     act as the old one. A start fails while metadata/ exists, which is not this incarnation's.
//  3. votes.log, metadata/ and their witnesses are moved into the quarantine.
//  4. node.json says that the node has yet to join.
//
// After a crash the operator repeats the reset. The replicas stay in place. Their groups count them
// as lost, and each is quarantined only when the other replicas have a leader.

// ErrWhichNode means that the data directory does not say for certain which node it belongs to.
var ErrWhichNode = errors.New("it is not known which node the data folder belongs to")

// NodeReset is a plan to reset a data directory, which it keeps locked until Close. Its methods
// must not be called concurrently.
type NodeReset struct {
	stoppedDir
	// Node is the broker, and Cluster its cluster; empty if no file names one.
	Node    metadata.NodeID
	Cluster string
	// Alone is set if the node is the only broker. It will bootstrap a new, empty cluster.
	Alone bool
	// Peers are the addresses at which it will look for its cluster.
	Peers []string
	// OnlyCopies are the partitions without another replica, as TOPIC/PARTITION; nil if the
	// metadata cannot be read.
	OnlyCopies []string
	// Files are the names that are moved into the directory Quarantine.
	Files      []string
	Quarantine string

	peers []datadir.Peer
}

// PlanNodeReset locks a data directory and changes nothing. It returns datadir.ErrInUse if the
// broker runs. node is the broker's id, or negative to take it from the directory. The caller must
// Close the plan.
func PlanNodeReset(fsys vfs.FS, dir string, node metadata.NodeID) (*NodeReset, error) {
	stopped, err := openStoppedDir(fsys, dir)
	if err != nil {
		return nil, err
	}
	r := &NodeReset{stoppedDir: stopped, Quarantine: stopped.unusedQuarantine("node")}
	if err := r.identify(node); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	r.findPeers()
	if r.view != nil {
		r.OnlyCopies = []string{}
	}
	for _, a := range datadir.ReplicasOf(r.view, r.Node) {
		if a.IsOnlyReplica() {
			r.OnlyCopies = append(r.OnlyCopies, a.Name())
		}
	}
	for _, name := range []string{datadir.NodeFileName, datadir.VotesName, votes.WitnessName, datadir.MetadataName, metadb.WitnessName} {
		if _, err := fsys.Stat(r.own.Path(name)); !errors.Is(err, fs.ErrNotExist) {
			r.Files = append(r.Files, name)
		}
	}
	return r, nil
}

// identify determines the node and its cluster. Either node.json or metadata/ may be another
// node's.
func (r *NodeReset) identify(node metadata.NodeID) error {
	var ids []metadata.NodeID
	if r.nodeErr == nil {
		ids = append(ids, r.own.ID())
	}
	if r.store.Cluster != "" {
		ids = slices.Compact(append(ids, metadata.NodeID(r.store.Node)))
	}
	switch {
	case node < 0 && len(ids) == 0:
		return fmt.Errorf("%w: neither node.json nor metadata/ can be read", ErrWhichNode)
	case len(ids) == 2 && !slices.Contains(ids, node):
		return fmt.Errorf("%w: node.json says node %d, and metadata/ node %d", ErrWhichNode, ids[0], ids[1])
	case node < 0:
		node = ids[0]
	case len(ids) == 1 && ids[0] != node:
		return fmt.Errorf("%w: its files say node %d, not %d", ErrWhichNode, ids[0], node)
	}
	r.Node, r.Cluster = node, cmp.Or(r.own.ClusterID(), r.store.Cluster)
	if r.own.ClusterID() != r.store.Cluster || r.Cluster == "" { // the replicas decide
		for _, dir := range datadir.ReplicaDirs(r.own.FS(), r.own.Dir(), new(segment.Audit)) {
			if of, err := log.ReadIdentity(r.own.FS(), dir); err == nil && (r.Cluster == "" || of.Cluster == r.store.Cluster) {
				r.Cluster = of.Cluster
			}
		}
	}
	if r.store.Cluster != r.Cluster {
		r.view = nil
	}
	return nil
}

// findPeers collects the other brokers' addresses. A broker that was started without --join has no
// other way to find its cluster again.
func (r *NodeReset) findPeers() {
	known := map[metadata.NodeID]datadir.Peer{}
	file := r.own.State()
	if file.Cluster == r.Cluster {
		for _, p := range file.Peers {
			known[p.Node] = p
		}
	}
	if r.view != nil {
		for b := range r.view.Brokers() {
			known[b.Node] = datadir.Peer{Node: b.Node, Incarnation: b.Incarnation, Address: b.RPCAddress}
		}
	}
	delete(known, r.Node)
	for _, node := range slices.Sorted(maps.Keys(known)) {
		r.peers, r.Peers = append(r.peers, known[node]), append(r.Peers, known[node].Address)
	}
	// A single node that was reset and has not started since is in no cluster.
	_, err := r.own.FS().Stat(r.own.Path(datadir.MetadataName))
	again := r.nodeErr == nil && file.Cluster == "" && errors.Is(err, fs.ErrNotExist)
	r.Alone = len(known) == 0 && (r.view != nil || file.Member || again)
}

// GuardOf completes config with what a directory that is to be reset still knows of its cluster's TLS.
func GuardOf(r *NodeReset, config rpctls.Config) *rpctls.Guard {
	view := cmp.Or(r.view, metadata.NewState().View())
	required := r.own.State().Switches.RPCTLSRequired || view.Switches().RPCTLSRequired

	config.Enforced = func() bool { return required }
	config.Revoked = view.Revoked
	return rpctls.New(config)
}

// Do resets the directory, durably. Afterwards the reset can only be closed.
func (r *NodeReset) Do() error {
	n := r.own
	err := n.RaiseFormat()
	if err != nil {
		return err
	}
	if err := keepCopy(n.FS(), n.Path(datadir.NodeFileName), r.Quarantine); err != nil {
		return fmt.Errorf("keep node.json: %w", err)
	}
	next := datadir.NodeFile{Node: r.Node, Incarnation: datadir.NewIncarnation(), Cluster: r.Cluster, Member: r.Cluster != "", Peers: r.peers}
	if next.Switches, err = r.keptSwitches(r.Cluster, r.view); err != nil {
		return err
	}
	if err := n.Replace(next); err != nil {
		return err
	}
	for _, name := range r.Files {
		if name == datadir.NodeFileName {
			continue
		}
		if err := datadir.Quarantine(n.FS(), n.Path(name), filepath.Join(r.Quarantine, name)); err != nil {
			return fmt.Errorf("set %s aside: %w", name, err)
		}
	}

	next.Member = false
	if r.Alone {
		next.Cluster = ""
	}
	return n.Replace(next)
}
