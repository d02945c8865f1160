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
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/metadb"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// The way out of ErrOwnFile: the folder becomes another disk, as one does by itself that has lost
// its metadata (join.go). Each step is durable before the next:
//
//  1. node.json is copied into the quarantine;
//  2. node.json names a new incarnation, and says that it is a member. From here nothing speaks for
//     the old one. A start is refused while metadata/ is there, which is not this one's;
//  3. votes.log, metadata/ and their witnesses are moved into the quarantine;
//  4. node.json says that it has yet to join.
//
// After a crash it is done again. The replicas stay where they are: they are lost to their groups,
// and each is set aside only when the others have a leader (lost.go).

// ErrWhichNode is a data folder that does not say for certain which node it belongs to.
var ErrWhichNode = errors.New("it is not known which node the data folder belongs to")

// NodeReset is what resetting a data folder will do. Its methods must not be called concurrently.
type NodeReset struct {
	stoppedDir
	// Node is the broker, and Cluster its cluster; empty if nothing tells.
	Node    metadata.NodeID
	Cluster string
	// Alone: it is the only broker. It will found a new, empty cluster.
	Alone bool
	// Peers are the addresses at which it will look for its cluster.
	Peers []string
	// OnlyCopies are the partitions without another replica, as TOPIC/PARTITION; nil if the metadata
	// cannot be read.
	OnlyCopies []string
	// Files are the names that go into the folder Quarantine.
	Files      []string
	Quarantine string

	peers []datadir.Peer
}

// PlanNodeReset locks a data folder, which is ErrInUse if its broker runs, and changes
// nothing. node is the broker's id, or negative if the folder is to tell. Close it.
func PlanNodeReset(fsys vfs.FS, dir string, node metadata.NodeID) (*NodeReset, error) {
	folder, err := openStoppedDir(fsys, dir)
	if err != nil {
		return nil, err
	}
	r := &NodeReset{stoppedDir: folder, Quarantine: folder.unusedQuarantine("node")}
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

// identify finds node and cluster. Either of node.json and metadata/ may be another node's.
func (r *NodeReset) identify(node metadata.NodeID) error {
	var said []metadata.NodeID
	if r.nodeErr == nil {
		said = append(said, r.own.ID())
	}
	if r.store.Cluster != "" {
		said = slices.Compact(append(said, metadata.NodeID(r.store.Node)))
	}
	switch {
	case node < 0 && len(said) == 0:
		return fmt.Errorf("%w: neither node.json nor metadata/ can be read", ErrWhichNode)
	case len(said) == 2 && !slices.Contains(said, node):
		return fmt.Errorf("%w: node.json says node %d, and metadata/ node %d", ErrWhichNode, said[0], said[1])
	case node < 0:
		node = said[0]
	case len(said) == 1 && said[0] != node:
		return fmt.Errorf("%w: its files say node %d, not %d", ErrWhichNode, said[0], node)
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

// findPeers collects the other brokers: one that was started without --join has no other way back.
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

// Do resets the folder, durably. Afterwards the reset can only be closed.
func (r *NodeReset) Do() error {
	n := r.own
	if err := n.RaiseFormat(); err != nil {
		return err
	}
	if err := keepCopy(n.FS(), n.Path(datadir.NodeFileName), r.Quarantine); err != nil {
		return fmt.Errorf("keep node.json: %w", err)
	}
	next := datadir.NodeFile{Node: r.Node, Incarnation: datadir.NewIncarnation(), Cluster: r.Cluster, Member: r.Cluster != "", Peers: r.peers}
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
	if next.Member = false; r.Alone {
		next.Cluster = ""
	}
	return n.Replace(next)
}
