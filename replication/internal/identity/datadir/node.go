package datadir

import (
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// Node is the identity of a data directory, and the lock on it. All methods but Reload may be
// called concurrently; what they change is durable on return.
type Node struct {
	// These are constant once the Node is open.
	fs        vfs.FS
	dir       string
	lock      io.Closer // of DATA/LOCK
	boot      string    // this process's bootID
	sameBoot  bool      // see SameBoot
	cleanStop bool      // see CleanStop

	level atomic.Int32 // the metadata.Level of FORMAT; raised under writing

	writing chan struct{} // held while node.json or FORMAT is written, and before mu
	closed  bool          // guarded by writing

	mu   sync.Mutex // never held during I/O: the transport reads the identity for each handshake
	file NodeFile   // as on disk; guarded by mu
}

// lockFiles takes writing. It is no mutex, so that a simulated slow disk under it lets time pass.
func (n *Node) lockFiles() (unlock func()) {
	n.writing <- struct{}{}
	return func() { <-n.writing }
}

// FS returns the file system that holds the data directory.
func (n *Node) FS() vfs.FS { return n.fs }

// Dir returns the path of the data directory.
func (n *Node) Dir() string { return n.dir }

// RecordBoot records that all of the directory was recovered in this boot of the machine. It must
// be called after every replica was opened, not at the start. If the process were killed between
// the two, the next one would assume that the page cache had survived, and report the writes that a
// power cut tore as corruption.
func (n *Node) RecordBoot() error {
	if n.State().Boot == n.boot {
		return nil
	}
	return n.update(func(f *NodeFile) { f.Boot = n.boot })
}

// NewIncarnation draws a random, nonzero identity for a disk.
func NewIncarnation() metadata.Incarnation {
	for {
		if i := metadata.Incarnation(rand.Uint64()); i != 0 {
			return i
		}
	}
}

// Path returns the path of an entry of the data directory.
func (n *Node) Path(name string) string { return filepath.Join(n.dir, name) }

// update durably rewrites node.json with an edit applied. After an error, the Node keeps the old
// content.
func (n *Node) update(edit func(*NodeFile)) error {
	defer n.lockFiles()()
	if n.closed {
		return fmt.Errorf("write node.json: %w", fs.ErrClosed)
	}
	next := n.State()
	next.Peers = slices.Clone(next.Peers)
	edit(&next)
	data, err := next.encode()
	if err != nil {
		return fmt.Errorf("encode node.json: %w", err)
	}
	if err := vfs.WriteFile(n.fs, n.Path("node.json"), data); err != nil {
		return fmt.Errorf("write node.json: %w", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.file = next
	return nil
}

// Replace durably overwrites node.json. It is for the offline repair of a stopped node.
func (n *Node) Replace(file NodeFile) error { return n.update(func(f *NodeFile) { *f = file }) }

// State returns the content of node.json. The caller must not modify its slices.
func (n *Node) State() NodeFile {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file
}

// ID returns the node id.
func (n *Node) ID() metadata.NodeID { return n.State().Node }

// Incarnation returns the identity of the disk. It changes when the metadata group finds that the
// disk was rolled back or has lost its metadata stores.
func (n *Node) Incarnation() metadata.Incarnation { return n.State().Incarnation }

// ClusterID returns the cluster that the directory belongs to, or "" if there is none yet.
func (n *Node) ClusterID() string { return n.State().Cluster }

// Identity returns what the node presents in a handshake.
func (n *Node) Identity() transport.Identity {
	f := n.State()
	return transport.Identity{Node: f.Node, Incarnation: f.Incarnation, Cluster: f.Cluster}
}

// SameBoot reports whether the page cache has survived since the directory was last used: the
// machine has not rebooted, and the volume was not remounted. It is false if that cannot be known.
func (n *Node) SameBoot() bool { return n.sameBoot }

// CleanStop reports whether the last process that used the directory stopped gracefully, with all
// of its data on disk.
func (n *Node) CleanStop() bool { return n.cleanStop }

// MetadataIndex returns M of docs/internals/repair.md#replica-identity. Every replica that the
// metadata assigned to this node at or below M was created, so a missing one is lost. The topics
// that MayMake still allows are the exception.
func (n *Node) MetadataIndex() uint64 { return n.State().MetadataIndex }

// MayMake reports whether the replicas assigned at a metadata index were never created here, so
// that creating them is safe.
func (n *Node) MayMake(index uint64) bool {
	f := n.State()
	_, unmade := slices.BinarySearch(f.Unmade, index)
	return index > f.MetadataIndex || unmade
}

// RaiseMetadataIndex raises M, and replaces the ascending list of the topics at or below it that
// could not be created. A lower index leaves M as it is.
func (n *Node) RaiseMetadataIndex(index uint64, unmade []uint64) error {
	f := n.State()
	if index <= f.MetadataIndex && slices.Equal(unmade, f.Unmade) {
		return nil
	}
	if len(unmade) > MaxUnmade {
		return fmt.Errorf("%d topics that could not be made, at most %d", len(unmade), MaxUnmade)
	}
	return n.update(func(f *NodeFile) {
		f.MetadataIndex, f.Unmade = max(f.MetadataIndex, index), slices.Clone(unmade)
	})
}

// KnownPeers returns the other brokers as last saved.
func (n *Node) KnownPeers() []Peer { return n.State().Peers }

// SavedAddress returns the address of a known peer for a message, or "an unknown host".
func (n *Node) SavedAddress(node metadata.NodeID) string {
	for _, p := range n.KnownPeers() {
		if p.Node == node {
			return p.Address
		}
	}
	return "an unknown host"
}

// SetPeers saves the other brokers if they changed.
func (n *Node) SetPeers(peers []Peer) error {
	if slices.Equal(peers, n.KnownPeers()) {
		return nil
	}
	return n.update(func(f *NodeFile) { f.Peers = peers })
}

// Clock returns the wall clock time that RecordClock last saved, or zero if it never did.
func (n *Node) Clock() time.Time {
	if clock := n.State().Clock; clock != 0 {
		return time.UnixMilli(clock)
	}
	return time.Time{}
}

// ClockPause returns the pause that RecordClock last saved.
func (n *Node) ClockPause() time.Duration {
	return time.Duration(n.State().ClockPause) * time.Millisecond
}

// RecordClock durably saves a reading of the wall clock, so that a jump of the clock can be detected
// after a restart. pause is how much longer the reading is not to be trusted.
func (n *Node) RecordClock(now time.Time, pause time.Duration) error {
	return n.update(func(f *NodeFile) {
		f.Clock = now.UnixMilli()
		f.ClockPause = pause.Milliseconds()
	})
}

// Switches returns the cluster's security switches as last saved. They are saved before the view
// that has them is published.
func (n *Node) Switches() metadata.Switches { return n.State().Switches.Switches }

// SaveSwitches saves the cluster's security switches. FORMAT must be at a level that has them.
func (n *Node) SaveSwitches(s SavedSwitches) error {
	return n.update(func(f *NodeFile) { f.Switches = s })
}

// MarkJournal records whether DATA/journal may hold records, so that its loss is noticed.
func (n *Node) MarkJournal(inUse bool) error {
	if n.State().Journal == inUse {
		return nil
	}
	return n.update(func(f *NodeFile) { f.Journal = inUse })
}

// IsMember reports whether DATA/metadata belongs to this incarnation and cluster.
func (n *Node) IsMember() bool { return n.State().Member }

// BecomeMember records the cluster, its brokers' addresses, and that DATA/metadata exists. The
// caller must have made that directory durable.
func (n *Node) BecomeMember(cluster string, peers []Peer) error {
	return n.update(func(f *NodeFile) { f.Cluster, f.Member, f.Peers = cluster, true, peers })
}

// Reincarnate gives the directory a new incarnation, which is not a member of the metadata group.
// It keeps the cluster id: the node must join that cluster again, and never bootstrap a new one.
func (n *Node) Reincarnate() error {
	return n.update(func(f *NodeFile) {
		f.Incarnation, f.Member, f.Starts, f.StartUnused = NewIncarnation(), false, 1, false
		// The replicas, created or not, were assigned to the old incarnation. Also, the cluster may
		// have lost a part of its history since.
		f.MetadataIndex, f.Unmade = 0, nil
		f.forgetHistory()
		f.Restored = false
	})
}

// MarkClean writes the clean-stop mark. It must be the last write of a graceful stop.
func (n *Node) MarkClean() error { return n.update(func(f *NodeFile) { f.Clean = true }) }

// Close releases the lock. It may be called more than once.
func (n *Node) Close() error {
	defer n.lockFiles()()
	if n.closed {
		return nil
	}
	n.closed = true
	if err := n.lock.Close(); err != nil {
		return fmt.Errorf("unlock data folder: %w", err)
	}
	return nil
}

// Starts returns the start counter. It rises at each start, unless the previous start left its
// value unused. Once the metadata group has registered this start, it rises with writes and every hour.
func (n *Node) Starts() uint64 { return n.State().Starts }

// RaiseStarts raises the start counter.
func (n *Node) RaiseStarts() error { return n.update(func(f *NodeFile) { f.Starts++ }) }

// CountStart sets the start counter for a new start. A member's value begins as unused.
func (f *NodeFile) CountStart() {
	if !f.StartUnused {
		f.Starts++
	}
	f.StartUnused = f.Member
}

// UseStart durably records that the cluster may learn this start's value from now on.
func (n *Node) UseStart() error {
	if !n.State().StartUnused {
		return nil
	}
	return n.update(func(f *NodeFile) { f.StartUnused = false })
}
