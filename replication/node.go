package replication

import (
	"time"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// Node is the identity of a data directory, and the lock on it. All methods may be called
// concurrently; what they change is durable on return.
type Node datadir.Node

func (n *Node) inner() *datadir.Node { return (*datadir.Node)(n) }

// OpenNode locks a data directory and reads its identity. An empty or absent directory becomes that
// of node id. The start is counted and the clean-stop mark removed before it returns.
func OpenNode(fsys vfs.FS, dir string, id metadata.NodeID) (*Node, error) {
	node, err := datadir.Open(fsys, dir, id)
	return (*Node)(node), err
}

// CleanStop reports whether the previous process stopped gracefully with everything synced.
func (n *Node) CleanStop() bool { return n.inner().CleanStop() }

// Clock returns the time of the last RecordClock, zero without one.
func (n *Node) Clock() time.Time { return n.inner().Clock() }

// Close releases the lock. It may be called more than once.
func (n *Node) Close() error { return n.inner().Close() }

// ClusterID returns the directory's cluster, empty while it belongs to none.
func (n *Node) ClusterID() string { return n.inner().ClusterID() }

// ID returns the node id.
func (n *Node) ID() metadata.NodeID { return n.inner().ID() }

// Identity returns what the node says of itself in a handshake.
func (n *Node) Identity() transport.Identity { return n.inner().Identity() }

// Incarnation identifies the disk. It changes when the disk is found to be an old copy.
func (n *Node) Incarnation() metadata.Incarnation { return n.inner().Incarnation() }

// MarkClean writes the clean-stop mark, as the last step of a graceful stop.
func (n *Node) MarkClean() error { return n.inner().MarkClean() }

// MayMake reports whether the replicas assigned at a metadata index were never created here.
func (n *Node) MayMake(index uint64) bool { return n.inner().MayMake(index) }

// MetadataIndex returns the index up to which the replicas assigned to this node were created.
func (n *Node) MetadataIndex() uint64 { return n.inner().MetadataIndex() }

// RaiseMetadataIndex raises MetadataIndex, and replaces the ascending list of exceptions.
func (n *Node) RaiseMetadataIndex(index uint64, unmade []uint64) error {
	return n.inner().RaiseMetadataIndex(index, unmade)
}

// RaiseStarts raises the start counter.
func (n *Node) RaiseStarts() error { return n.inner().RaiseStarts() }

// RecordBoot notes that every replica was recovered in this boot of the machine.
func (n *Node) RecordBoot() error { return n.inner().RecordBoot() }

// RecordClock stores a wall-clock time that retention has accepted.
func (n *Node) RecordClock(now time.Time) error { return n.inner().RecordClock(now, 0) }

// SameBoot reports whether the page cache has survived since the directory was last used.
func (n *Node) SameBoot() bool { return n.inner().SameBoot() }

// Starts returns the start counter, by which the cluster recognizes an old copy of a disk.
func (n *Node) Starts() uint64 { return n.inner().Starts() }
