package diskspace

import (
	"fmt"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// Interval is the longest time between two measurements.
const Interval = time.Second

// Tracker tracks the free space of this node and the levels of its peers. It is safe for concurrent
// use.
type Tracker struct {
	meter
	// Shares says how much of the volumes each replica can expect.
	Shares Shares

	spare spareSpace
	node  metadata.NodeID

	contents atomic.Pointer[contents] // as of the last Survey; nil before it

	shortMu sync.Mutex                                   // held while short is replaced
	short   atomic.Pointer[map[metadata.NodeID]shortage] // peers short of space; copy on write
}

// shortage is a peer's last report.
type shortage struct {
	level Level
	until time.Time
}

// NewTracker returns the tracker of a node's data directory. reserve is in bytes, or
// DefaultReserve; with 0 nothing is rejected until a write fails.
func NewTracker(fsys vfs.FS, dataDir string, node metadata.NodeID, reserve int64) *Tracker {
	s := &Tracker{
		meter: meter{fs: fsys, dir: filepath.Join(dataDir, "topics"), setting: reserve},
		spare: spareSpace{fs: fsys, path: filepath.Join(dataDir, spareName)}, node: node,
	}
	s.changed = make(chan struct{}, 1)
	s.ownChanged = make(chan struct{}, 1)
	s.short.Store(&map[metadata.NodeID]shortage{})
	return s
}

// LevelOf returns the level of any node, as far as this node knows.
func (s *Tracker) LevelOf(node metadata.NodeID) Level {
	if node == s.node {
		return s.level.Load()
	}
	if said, ok := (*s.short.Load())[node]; ok && time.Now().Before(said.until) {
		return said.level
	}
	return Enough
}

// Low reports whether a node is low on space or full.
func (s *Tracker) Low(node metadata.NodeID) bool { return s.LevelOf(node) != Enough }

// Full reports whether a group member's node is too full to accept records.
func (s *Tracker) Full(id raft.ServerID) bool {
	node, _, err := raftgroup.ParseServerID(id)
	return err == nil && s.LevelOf(node) == Full
}

// SetLevelOf records the level that a peer has reported, which counts for so long.
func (s *Tracker) SetLevelOf(peer metadata.NodeID, level Level, valid time.Duration) {
	s.shortMu.Lock()
	defer s.shortMu.Unlock()

	before := s.LevelOf(peer)
	short := maps.Clone(*s.short.Load())
	if level == Enough {
		delete(short, peer)
	} else {
		short[peer] = shortage{level, time.Now().Add(valid)}
	}
	s.short.Store(&short)

	if level != before {
		syncutil.Signal(s.changed)
	}
}

// MakeRoom releases spare space if the volume lacks room for n bytes and a few small files.
func (s *Tracker) MakeRoom(n int64) {
	if s.spare.size.Load() == 0 {
		return
	}
	if d := s.Refresh(); d.Low && d.Free < n+sparePiece/2 {
		s.spare.shrink(n + sparePiece)
	}
}

// AboveFloor reports whether a write that may use the reserve leaves enough space for trims.
func (s *Tracker) AboveFloor(cost int64) bool {
	if !s.Low(s.node) {
		return true
	}
	return s.Refresh().Free+s.spare.size.Load()-cost >= Floor
}

// NoSpaceError returns the error for a write that this node has no room for.
func (s *Tracker) NoSpaceError() error {
	return fmt.Errorf("%w: on broker %d %v: %s", vfs.ErrNoSpace, s.node, s.Refresh(), s.adviceForProducers())
}

// Level returns this node's level.
func (s *Tracker) Level() Level { return s.level.Load() }

// Changed receives when the level of this node or of a peer has changed, or the volume has become
// short of space. It has one reader.
func (s *Tracker) Changed() <-chan struct{} { return s.changed }

// OwnLevelChanged receives when the level of this node has changed. It has one reader.
func (s *Tracker) OwnLevelChanged() <-chan struct{} { return s.ownChanged }

// KeepsReserve reports whether the node is configured with a reserve.
func (s *Tracker) KeepsReserve() bool { return s.setting != 0 }

// AnyLow reports whether this node is low on space, or a peer has said that it is.
func (s *Tracker) AnyLow() bool { return len(*s.short.Load()) > 0 || s.Low(s.node) }

// Node returns the id of this node.
func (s *Tracker) Node() metadata.NodeID { return s.node }

// LimitFS returns fsys as logs must see it: its free space excludes the reserve.
func (s *Tracker) LimitFS(fsys vfs.FS) vfs.FS { return reservedFS{fsys, &s.meter} }
