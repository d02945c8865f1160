package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/millrace/millrace/internal/rules/fileerr"
	"github.com/millrace/millrace/replication/internal/state/metadb"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// A node's own files are those that no other node can restore: node.json, votes.log and metadata/
// record what it has promised. They are checked before a start changes anything:
//
//   - A file is corrupt, truncated, an older copy or another node's: the start fails with
//     ErrOwnFile. Package offline resets the node or, for a single node, repairs it. Package ownfiles
//     does the reset without an operator where the cluster agrees.
//   - votes.log is missing, or its last write is corrupt: the replicas count as lost, and are
//     replaced.
//   - metadata/ is missing, or node.json is of an earlier start: the disk joins as a new
//     incarnation (package metagroup). The start fails if there is no broker to join.
//   - node.json is an older copy, but of the last start: the node continues, since votes.log
//     still tells which replicas have run.

// ErrOwnFile means that the node may have forgotten what it voted for or acknowledged, and must not
// run as the same incarnation. The text names the file and the remedy.
var ErrOwnFile = errors.New("this node cannot go on as who it was")

// OwnFileError wraps why in ErrOwnFile, and adds the command that resets the directory.
func OwnFileError(dir string, why error) error {
	return &ownFileError{dir, why}
}

type ownFileError struct {
	dir string
	why error
}

func (e *ownFileError) Error() string {
	return fmt.Sprintf("%v: %v; to let it join its cluster as a new incarnation, begin with: millrace debug reset-node %s --dry-run", ErrOwnFile, e.why, e.dir)
}

func (e *ownFileError) Unwrap() []error { return []error{ErrOwnFile, e.why} }

// WithoutRemedy returns only the fault of an OwnFileError, and any other error as it is.
func WithoutRemedy(err error) error {
	if own, ok := errors.AsType[*ownFileError](err); ok {
		return own.why
	}
	return err
}

// OpenChecked is Open, but fails if the node's own files are corrupt. It checks metadata/ only if
// stores is nil, which stands for BoltStores.
func OpenChecked(fsys vfs.FS, dir string, id metadata.NodeID, stores StoreFactory) (*Node, error) {
	checks := []func(*Node) error{(*Node).checkAccess, (*Node).CheckVotes}
	if stores == nil {
		checks = append(checks, (*Node).checkMetadata)
	}
	return OpenInBoot(fsys, dir, id, bootID(fsys, dir), checks...)
}

// checkAccess fails if this process cannot write the files that a start relies on. The start would
// otherwise fail halfway, or go on without knowing where its logs ended.
func (n *Node) checkAccess() error {
	for _, name := range []string{VotesName, JournalName, EndsName} {
		file, err := n.fs.Open(n.Path(name))
		if fileerr.Blocked(err) {
			return err
		}
		if err == nil {
			_ = file.Close() // nothing was written
		}
	}
	return nil
}

// CheckVotes verifies votes.log, and changes nothing.
func (n *Node) CheckVotes() error {
	err := votes.Check(n.fs, n.Path(VotesName))
	if errors.Is(err, votes.ErrCorrupt) {
		return OwnFileError(n.dir, err)
	}
	return err
}

// checkMetadata verifies the directory of BoltStores, and changes nothing.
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
		return nil // a crash interrupted its creation
	}
	return OwnFileError(n.dir, err)
}

// CheckOwns returns an error unless node.json and the stores of the metadata group belong together.
func (f NodeFile) CheckOwns(stores MetaStores) error {
	if !f.Member {
		// A node that is not a member clears the stores, so they must be those of a bootstrap or
		// join that crashed before Raft ran.
		if term, _ := stores.GetUint64(votes.KeyCurrentTerm); term > 1 {
			return errors.New("it says that the node has not joined a cluster, and metadata/raft.db that it has")
		}
		return nil
	}
	found, _ := ReadIdentity(stores) // zero on an error, which matches no node
	if found.Cluster != f.Cluster || found.Node != int32(f.Node) || found.Incarnation != HexNumber(f.Incarnation) {
		return fmt.Errorf("it is of node %d/%s in cluster %s, and metadata/raft.db of node %d/%016x in cluster %s",
			f.Node, f.Incarnation, f.Cluster, found.Node, uint64(found.Incarnation), found.Cluster)
	}
	return nil
}
