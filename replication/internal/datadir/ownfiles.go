package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/metadb"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment/vfs"
)

// A node's own files are those that no other node can give back: node.json, votes.log and
// metadata/ say what it has promised. They are judged before a start changes anything.
//
//	damaged, cut, an older copy, another node's    the start is refused with ErrOwnFile; the ways
//	                                               out are reset.go and, for a single node, repair.go
//	votes.log is gone, or its last write bad       the replicas are lost, and replaced (lost.go)
//	metadata/ is gone, or node.json is of an       the disk joins as another one (join.go); it is
//	earlier start                                  refused if there is nobody to join
//	node.json is older, and of the last start      it goes on, see Host.hasRun

// Names in the data folder.
const (
	NodeFileName   = "node.json"
	VotesName      = "votes.log"
	MetadataName   = "metadata"
	QuarantineName = "quarantine"
)

// ErrOwnFile is a node that may have forgotten what it voted for or acknowledged, and must not
// take part as who it was. The text names the file and the way out.
var ErrOwnFile = errors.New("this node cannot go on as who it was")

// OwnFileError is ErrOwnFile for a data folder.
func OwnFileError(dir string, why error) error {
	return fmt.Errorf("%w: %w; it joins its cluster as a new incarnation after: millrace debug reset-node %s", ErrOwnFile, why, dir)
}

// OpenChecked is Open, unless the node's own files are corrupt. It checks metadata/ only
// if stores is nil, which stands for BoltStores.
func OpenChecked(fsys vfs.FS, dir string, id metadata.NodeID, stores StoreFactory) (*Node, error) {
	checks := []func(*Node) error{(*Node).CheckVotes}
	if stores == nil {
		checks = append(checks, (*Node).checkMetadata)
	}
	return OpenInBoot(fsys, dir, id, bootID(fsys, dir), checks...)
}

// CheckVotes judges votes.log, and changes nothing.
func (n *Node) CheckVotes() error {
	err := votes.Check(n.fs, n.Path(VotesName))
	if errors.Is(err, votes.ErrCorrupt) {
		return OwnFileError(n.dir, err)
	}
	return err
}

// checkMetadata judges the folder of BoltStores, and changes nothing.
func (n *Node) checkMetadata() error {
	if _, err := n.fs.Stat(n.Path(MetadataName)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	db, err := metadb.Read(n.fs, n.Path(MetadataName))
	switch {
	case err == nil:
		err = n.State().CheckOwns(db)
		if err == nil {
			return nil
		}
		err = fmt.Errorf("%s: %w", n.Path(NodeFileName), err)
	case !errors.As(err, new(*metadb.DamageError)):
		return err
	case !n.IsMember():
		return nil // a crash left it half made
	}
	return OwnFileError(n.dir, err)
}

// CheckOwns is an error unless node.json and the stores of the metadata group belong together.
func (f NodeFile) CheckOwns(stores MetaStores) error {
	if !f.Member {
		// Who is no member clears the stores: they must be those of a founding or joining that a
		// crash has ended before raft ran.
		if term, _ := stores.GetUint64(votes.KeyCurrentTerm); term > 1 {
			return errors.New("it says that the node has not joined a cluster, and metadata/raft.db that it has")
		}
		return nil
	}
	found, _ := ReadIdentity(stores) // or nobody's
	if found.Cluster != f.Cluster || found.Node != int32(f.Node) || found.Incarnation != HexNumber(f.Incarnation) {
		return fmt.Errorf("it is of node %d/%s in cluster %s, and metadata/raft.db of node %d/%016x in cluster %s",
			f.Node, f.Incarnation, f.Cluster, found.Node, uint64(found.Incarnation), found.Cluster)
	}
	return nil
}
