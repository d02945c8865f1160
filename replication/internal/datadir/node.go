package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// The identity of a data folder (docs/internals/storage-format.md#the-data-directory):
//
//	DATA/FORMAT     a newer one is refused before anything is touched, see folderformat.go
//	DATA/LOCK       locked while a process uses the folder
//	DATA/node.json  who the folder belongs to, see nodefile.go
//
// What a crash between two steps of Open leaves is the folder as before, or
// one that the next Open completes: FORMAT is written before node.json, and
// node.json before anything that belongs to the node.

// Errors of opening a data folder. Test with errors.Is; the text says what to do.
var (
	// ErrFormat is a folder of another version, or none of ours.
	ErrFormat = errors.New("data folder has another format")
	// ErrInUse is a folder that another process has open.
	ErrInUse = errors.New("data folder is in use")
	// ErrOtherNode is a folder of another node id.
	ErrOtherNode = errors.New("data folder belongs to another node")
	// ErrNodeFile is a node.json that is lost or damaged beside data that needs it.
	ErrNodeFile = errors.New("node.json cannot be used")
)

// Node is the identity of this process's data folder, and the lock on it. All
// methods may be called concurrently; what they change is durable on return.
type Node struct {
	fs        vfs.FS
	dir       string
	lock      io.Closer
	boot      string
	sameBoot  bool
	cleanStop bool
	level     atomic.Int32 // the metadata.Level of FORMAT; raised under writing

	writing sync.Mutex // held while node.json or FORMAT is written, and before mu
	closed  bool       // guarded by writing

	mu   sync.Mutex // never held over a call to the disk: the transport asks who we are
	file NodeFile   // as on disk
}

// Open locks a data folder and reads whose it is. An empty or absent folder
// becomes one of node id, with an incarnation drawn now. The start is
// counted and the clean-stop mark removed, durably, before it returns.
func Open(fsys vfs.FS, dir string, id metadata.NodeID) (*Node, error) {
	return OpenInBoot(fsys, dir, id, bootID(fsys, dir))
}

// OpenInBoot is Open, unless a check refuses the folder: they run before anything is written.
func OpenInBoot(fsys vfs.FS, dir string, id metadata.NodeID, boot string, checks ...func(*Node) error) (n *Node, err error) {
	if id < 0 {
		return nil, fmt.Errorf("open data folder: node id %d is negative", id)
	}
	if _, err := CheckFormat(fsys, dir); err != nil { // before anything is touched
		return nil, err
	}
	if err := MakeDir(fsys, dir); err != nil {
		return nil, fmt.Errorf("open data folder: %w", err)
	}
	lock, err := lockDir(fsys, dir)
	if err != nil {
		return nil, err
	}
	n = &Node{fs: fsys, dir: dir, lock: lock, boot: boot}
	if err := n.load(id, checks); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return n, nil
}

func lockDir(fsys vfs.FS, dir string) (io.Closer, error) {
	lock, err := fsys.Lock(filepath.Join(dir, "LOCK"))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("%w: another process has %s open: stop it, or choose another --data-dir", ErrInUse, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("lock data folder %s: %w", dir, err)
	}
	return lock, nil
}

// Inspect locks the folder of a node that does not run, whichever it is, and changes
// nothing in it: the next start finds it as the last process has left it.
func Inspect(fsys vfs.FS, dir string) (*Node, error) {
	format, err := CheckFormat(fsys, dir)
	if err == nil && format == 0 {
		err = fmt.Errorf("%w: %s is no data folder of a broker", ErrFormat, dir)
	}
	if err != nil {
		return nil, err
	}
	n, err := Lock(fsys, dir)
	if err != nil {
		return nil, err
	}
	if err := n.Reload(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	n.cleanStop = n.file.Clean
	return n, nil
}

// Lock locks a data directory without reading node.json, which may be corrupt.
func Lock(fsys vfs.FS, dir string) (*Node, error) {
	lock, err := lockDir(fsys, dir)
	if err != nil {
		return nil, err
	}
	return &Node{fs: fsys, dir: dir, lock: lock}, nil
}

// FS returns the file system that holds the data directory.
func (n *Node) FS() vfs.FS { return n.fs }

// Dir returns the path of the data directory.
func (n *Node) Dir() string { return n.dir }

// Reload reads node.json.
func (n *Node) Reload() (err error) {
	switch n.file, err = ReadNodeFile(n.fs, n.dir); {
	case err == nil:
		return nil
	case errors.As(err, new(*fs.PathError)), errors.Is(err, segment.ErrNewerFormat):
		return fmt.Errorf("read %s: %w", n.Path(NodeFileName), err)
	}
	return OwnFileError(n.dir, fmt.Errorf("%w: %s: %w", ErrNodeFile, n.Path(NodeFileName), err))
}

// load reads or makes FORMAT and node.json under the lock.
func (n *Node) load(id metadata.NodeID, checks []func(*Node) error) error {
	switch err := n.Reload(); {
	case errors.Is(err, fs.ErrNotExist):
		if err := n.rejectUnownedData(); err != nil {
			return err
		}
		n.file = NodeFile{Node: id, Incarnation: NewIncarnation()}
	case err != nil:
		return err
	}
	for _, check := range checks {
		if err := check(n); err != nil {
			return err
		}
	}
	if n.file.Node != id {
		return fmt.Errorf("%w: %s belongs to node %d, not to node %d: start with --node-id %d, or choose another --data-dir",
			ErrOtherNode, n.dir, n.file.Node, id, n.file.Node)
	}
	if err := n.RaiseFormat(); err != nil {
		return err
	}
	n.cleanStop = n.file.Clean
	n.sameBoot = n.boot != "" && n.boot == n.file.Boot
	return n.Update(func(f *NodeFile) {
		f.Clean = false
		f.CountStart()
	})
}

// RecordBoot notes that everything in the folder was recovered in this boot of the
// machine. It is called once every replica was opened, not at the start: a process
// killed between the two would make the next one take what a power cut tore for
// what a killed process cannot leave, and call it corrupt.
func (n *Node) RecordBoot() error {
	if n.State().Boot == n.boot {
		return nil
	}
	return n.Update(func(f *NodeFile) { f.Boot = n.boot })
}

// rejectUnownedData keeps a node from taking data for its own without knowing whose
// they are: it would found a new cluster over them.
func (n *Node) rejectUnownedData() error {
	names, err := n.fs.List(n.dir)
	if err != nil {
		return fmt.Errorf("list data folder: %w", err)
	}
	for _, name := range []string{"metadata", "topics", "votes.log"} {
		if slices.Contains(names, name) {
			return OwnFileError(n.dir, fmt.Errorf("%w: %s has %s but no node.json", ErrNodeFile, n.dir, name))
		}
	}
	return nil
}

// MakeDir makes the folder and the names of its new parents durable.
func MakeDir(fsys vfs.FS, dir string) error {
	var made []string
	for d := filepath.Clean(dir); ; d = filepath.Dir(d) {
		_, err := fsys.Stat(d)
		if err == nil || d == filepath.Dir(d) {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		made = append(made, d)
	}
	if len(made) == 0 {
		return nil
	}
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}
	for _, d := range made {
		if err := fsys.SyncDir(filepath.Dir(d)); err != nil {
			return err
		}
	}
	return nil
}

// NewIncarnation draws an identity for a disk; zero is none.
func NewIncarnation() metadata.Incarnation {
	for {
		if i := metadata.Incarnation(rand.Uint64()); i != 0 {
			return i
		}
	}
}

func (n *Node) Path(name string) string { return filepath.Join(n.dir, name) }

// Update writes a changed node.json; on an error the old one is kept in memory.
func (n *Node) Update(edit func(*NodeFile)) error {
	n.writing.Lock()
	defer n.writing.Unlock()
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

func (n *Node) State() NodeFile {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.file
}

// ID is the node id.
func (n *Node) ID() metadata.NodeID { return n.State().Node }

// Incarnation identifies the disk. It changes when the metadata group finds that
// the disk was rolled back or has lost its part of the group.
func (n *Node) Incarnation() metadata.Incarnation { return n.State().Incarnation }

// ClusterID is the cluster the folder belongs to, empty while it is in none.
func (n *Node) ClusterID() string { return n.State().Cluster }

// Identity is what the node says of itself in a handshake.
func (n *Node) Identity() transport.Identity {
	f := n.State()
	return transport.Identity{Node: f.Node, Incarnation: f.Incarnation, Cluster: f.Cluster}
}

// SameBoot reports whether the page cache has survived since the folder was last used: the
// machine has not booted, and the volume was not mounted anew. False if that cannot be known.
func (n *Node) SameBoot() bool { return n.sameBoot }

// CleanStop reports whether the last process that used the folder stopped
// gracefully and had everything on disk.
func (n *Node) CleanStop() bool { return n.cleanStop }

// MetadataIndex is M of docs/internals/repair.md#replica-identity: at or below it, every replica
// that the metadata gave this node was made, so one that is missing is lost. Excepted are the
// topics that MayMake still allows.
func (n *Node) MetadataIndex() uint64 { return n.State().MetadataIndex }

// MayMake reports whether replicas of the topic created at a metadata index were
// never made here, so that they may be.
func (n *Node) MayMake(index uint64) bool {
	f := n.State()
	_, unmade := slices.BinarySearch(f.Unmade, index)
	return index > f.MetadataIndex || unmade
}

// RaiseMetadataIndex raises M, and replaces the list of the topics at or below it
// that could not be made, ascending. A lower index leaves M as it is.
func (n *Node) RaiseMetadataIndex(index uint64, unmade []uint64) error {
	f := n.State()
	if index <= f.MetadataIndex && slices.Equal(unmade, f.Unmade) {
		return nil
	}
	if len(unmade) > MaxUnmade {
		return fmt.Errorf("%d topics that could not be made, at most %d", len(unmade), MaxUnmade)
	}
	return n.Update(func(f *NodeFile) {
		f.MetadataIndex, f.Unmade = max(f.MetadataIndex, index), slices.Clone(unmade)
	})
}

// KnownPeers are the other brokers as last saved.
func (n *Node) KnownPeers() []Peer { return n.State().Peers }

// SetPeers saves the other brokers if they changed.
func (n *Node) SetPeers(peers []Peer) error {
	if slices.Equal(peers, n.KnownPeers()) {
		return nil
	}
	return n.Update(func(f *NodeFile) { f.Peers = peers })
}

// Clock is the wall clock when it was last believed, see clockWatch; zero if it never was.
func (n *Node) Clock() time.Time {
	if clock := n.State().Clock; clock != 0 {
		return time.UnixMilli(clock)
	}
	return time.Time{}
}

// RecordClock says that the wall clock is believed, durably.
func (n *Node) RecordClock(now time.Time) error {
	return n.Update(func(f *NodeFile) { f.Clock = now.UnixMilli() })
}

// IsMember reports whether DATA/metadata is of this incarnation and cluster.
func (n *Node) IsMember() bool { return n.State().Member }

// BecomeMember notes the cluster, where its brokers are, and that DATA/metadata is
// there, which was made durable before.
func (n *Node) BecomeMember(cluster string, peers []Peer) error {
	return n.Update(func(f *NodeFile) { f.Cluster, f.Member, f.Peers = cluster, true, peers })
}

// Reincarnate makes the folder another disk: it forgets its part of the metadata
// group, and keeps its cluster, which it must join and never found anew.
func (n *Node) Reincarnate() error {
	return n.Update(func(f *NodeFile) {
		f.Incarnation, f.Member, f.Starts, f.StartUnused = NewIncarnation(), false, 1, false
		// What was made, and what never was, was given to the disk that this one no longer
		// is. And the cluster may have forgotten a part of its history since.
		f.MetadataIndex, f.Unmade = 0, nil
	})
}

// MarkClean writes the clean-stop mark, as the last thing of a graceful stop.
func (n *Node) MarkClean() error { return n.Update(func(f *NodeFile) { f.Clean = true }) }

// Close releases the lock. It may be called more than once.
func (n *Node) Close() error {
	n.writing.Lock()
	defer n.writing.Unlock()
	if n.closed {
		return nil
	}
	n.closed = true
	if err := n.lock.Close(); err != nil {
		return fmt.Errorf("unlock data folder: %w", err)
	}
	return nil
}

// Starts is the start counter: raised at a start, unless the one before left its number unused,
// and each hour once the metadata group has registered this start.
func (n *Node) Starts() uint64 { return n.State().Starts }

// RaiseStarts raises the start counter.
func (n *Node) RaiseStarts() error { return n.Update(func(f *NodeFile) { f.Starts++ }) }

// CountStart gives a process that starts its number.
func (f *NodeFile) CountStart() {
	if !f.StartUnused {
		f.Starts++
	}
	f.StartUnused = f.Member
}

// UseStart notes, durably, that the cluster may hear of this start from now on.
func (n *Node) UseStart() error {
	if !n.State().StartUnused {
		return nil
	}
	return n.Update(func(f *NodeFile) { f.StartUnused = false })
}
