package diskspace

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/segment/vfs"
)

// A volume that fills up (docs/internals/repair.md#full-disks, faults D3 to D5). Whatever frees
// space needs some first: a trim is an entry, a checkpoint and a manifest, and the deletion of a
// topic is an entry of the metadata. So writers are stopped one kind after the other, by what is
// free:
//
//	reserve + 2 margins  copies (seeds, compaction, repairs) and preallocation end here
//	reserve + 1 margin   low: records of producers are refused, leaderships are handed over
//	reserve / 2          full: followers take no more records (lowspace.go)
//	Floor           no positions of groups, no new replicas
//	0                    trims, votes and metadata go on in the spare space (spare.go)
//
// The margin is for what comes with records and is not counted: headers, manifests,
// checkpoints. Low and full end together, at the first line.

// DefaultReserve as Config.DiskReserve is 5 GiB or 5% of the volume, whichever is smaller.
const DefaultReserve = -1

// Sizes in bytes.
const (
	defaultReserveMost = 5 << 30
	LeastMargin        = 128 << 10
	mostMargin         = 64 << 20
	Floor              = 512 << 10
	diskBlock          = 4 << 10
)

// wantedFor is how long a batch that did not fit keeps the volume low. It may never fit, and
// never come again.
const wantedFor = 30 * time.Second

// Level is how short of space a node is. It travels between nodes: never change.
type Level = uint32

const (
	Enough Level = iota
	Low
	Full
)

// Usage is the volume of a node's partitions.
type Usage struct {
	// Space is its size in bytes, the reserve included; -1 where it cannot be measured.
	vfs.Space
	// Reserve is how many bytes are kept free of producers' records.
	Reserve int64
	// Low says that records are refused.
	Low bool
}

// String is for people.
func (d Usage) String() string {
	const mib = 1 << 20
	return fmt.Sprintf("%.1f MiB of %.1f are free, and millrace.disk.reserve keeps %.1f", float64(d.Free)/mib, float64(d.Total)/mib, float64(d.Reserve)/mib)
}

// Advice ends what is said of a lack of space.
const Advice = "delete records or topics, shorten retention, or enlarge the volume; writes go on by themselves then"

// meter knows what is free on the volume without asking for each batch. All methods may
// be called concurrently. Lock order: looking, then mu, which is a leaf.
type meter struct {
	fs      vfs.FS
	dir     string
	setting int64         // Config.DiskReserve
	changed chan struct{} // capacity 1: the level is another, here or on a peer
	level   atomic.Uint32 // changed under mu

	looking sync.Mutex // held while the volume is measured

	mu       sync.Mutex
	seen     Usage     // at the last look
	promised int64     // to batches on their way into a log
	spent    int64     // by batches since the last look
	wanted   int64     // by the batch that made it low, which will come again
	wantedAt time.Time // when that was
}

// Refresh measures the volume. That can hang with it, as on NFS, so batches pass meanwhile: they
// must come as far as StoreLogs for their leader to be relieved (stuck.go).
func (m *meter) Refresh() Usage {
	m.looking.Lock()
	defer m.looking.Unlock()
	m.mu.Lock()
	measured := m.spent
	m.mu.Unlock()
	space, err := m.fs.Space(m.dir)
	m.mu.Lock()
	defer m.mu.Unlock()
	reserve := m.setting
	switch {
	case err != nil:
		space, reserve = vfs.Space{Total: -1, Free: -1}, 0
	case reserve < 0:
		reserve = min(defaultReserveMost, space.Total/20)
	}
	if reserve > 0 {
		reserve = max(reserve, 2*Floor) // or the lines would change their order
	}
	m.seen.Space, m.seen.Reserve, m.spent = space, reserve, m.spent-measured
	if time.Since(m.wantedAt) > wantedFor {
		m.wanted = 0
	}
	switch {
	case reserve == 0 || space.Free-reserve >= 2*m.marginLocked()+m.wanted:
		m.wanted = 0
		m.setLocked(Enough)
	case m.aboveLocked(Full) < 0:
		m.setLocked(Full)
	case m.aboveLocked(Low) < 0:
		m.setLocked(max(Low, m.level.Load()))
	}
	return m.seen
}

func (m *meter) marginLocked() int64 {
	return min(max(m.seen.Reserve/16, LeastMargin), mostMargin)
}

// aboveLocked is how many bytes were left, at the last look, until a level begins.
func (m *meter) aboveLocked(level Level) int64 {
	if level == Full {
		return m.seen.Free - m.seen.Reserve/2
	}
	return max(-1, m.seen.Free-m.seen.Reserve) - m.marginLocked()
}

func (m *meter) setLocked(level Level) {
	m.seen.Low = level != Enough
	if m.level.Swap(level) != level {
		syncutil.Signal(m.changed)
	}
}

// Cost is what so many bytes of frames may take, with their index entries.
func Cost(frames int) int64 { return int64(frames + frames/64 + diskBlock) }

// Reserve sets bytes aside until keep, unless that would bring the volume to a level. It looks
// again whenever a quarter of what was left is used, and so ever more often toward the end.
func (m *meter) Reserve(cost int64, before Level) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.seen.Reserve > 0 && (m.level.Load() >= before || m.spent+m.promised+cost > m.aboveLocked(before)/4) {
		m.mu.Unlock()
		m.Refresh()
		m.mu.Lock()
	}
	switch left := m.aboveLocked(before); {
	case m.seen.Reserve == 0:
	case m.level.Load() >= before:
		return false
	case cost > left:
		m.wanted, m.wantedAt = cost, time.Now()
		m.setLocked(before)
		return false
	case m.spent+m.promised+cost > left: // they may take less than they were promised: the next try shows
		return false
	}
	m.promised += cost
	return true
}

// Settle ends a promise: its bytes are written, or never will be.
func (m *meter) Settle(cost int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.promised -= cost
	m.spent += cost
}

// reservedFS is the file system as logs see it, for vfs.Room and preallocation.
type reservedFS struct {
	vfs.FS
	meter *meter
}

// Space leaves out the reserve, both margins, and what is promised; see vfs.FS.
func (r reservedFS) Space(dir string) (vfs.Space, error) {
	m := r.meter
	if m.Refresh().Reserve == 0 {
		return r.FS.Space(dir)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return vfs.Space{Total: m.seen.Total, Free: max(0, m.aboveLocked(Low)-m.marginLocked()-m.spent-m.promised-m.wanted)}, nil
}
