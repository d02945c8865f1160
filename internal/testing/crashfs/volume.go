package crashfs

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/segment/vfs"
)

// OpenVolume opens the disk as a volume; see vfs.VolumeOpener.
func (m *Mount) OpenVolume(dir string) (vfs.Volume, error) {
	if _, err := m.Stat(dir); err != nil {
		return nil, err
	}
	v := volume{m, dir, new(atomic.Int64)}
	v.reported.Store(m.disk.volumeFailures.Load())
	return v, nil
}

// OpenVolume opens the disk in its present boot; see Mount.OpenVolume.
func (d *FS) OpenVolume(dir string) (vfs.Volume, error) { return d.Mount().OpenVolume(dir) }

// volume is the whole disk, by one of its directories.
type volume struct {
	mount    *Mount
	dir      string
	reported *atomic.Int64 // of the disk's volumeFailures, those that this handle has reported
}

// cached is the part of a file that was written out to the device's cache. It becomes durable when
// a sync of any file flushes that cache.
type cached struct {
	node *inode
	upTo int64 // of the changes that the file ever had
}

// Sync writes out all files and names; a crash can still lose them (see vfs.Volume). A failure
// affects every file like a failed Sync of that file. As on Linux, the next Sync of each file that
// lost a write fails too, and so does the next Sync of every other open handle of the volume.
func (v volume) Sync() error {
	d, done := v.mount.disk, false
	err := v.mount.run(OpSync, v.dir, func() error {
		if mutated.omits() {
			return nil
		}
		d.root.walk(d.writeOut)
		names := d.root.writeOut()
		d.cacheMu.Lock()
		d.cachedNames = append(d.cachedNames, names...)
		d.cacheMu.Unlock()
		done = true
		return nil
	})
	if err != nil && !done && !errors.Is(err, ErrCrashed) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.root.walk(func(n *inode) {
			n.mu.Lock()
			defer n.mu.Unlock()
			if slices.ContainsFunc(n.pending, func(c change) bool { return c.kind == changeWrite }) {
				n.unreported = err
			}
			n.failSync()
		})
		d.volumeFailures.Add(1)
	}
	if failures := d.volumeFailures.Load(); v.reported.Swap(failures) != failures && err == nil {
		return ErrInjected
	}
	return err
}

// writeOut brings a file's changes into the cache of the device.
func (d *FS) writeOut(n *inode) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.pending) == 0 {
		return
	}
	d.cacheMu.Lock()
	defer d.cacheMu.Unlock()
	d.cache = append(d.cache, cached{n, n.settled + int64(len(n.pending))})
}

// Holds is true: there is one disk; see vfs.Volume.
func (volume) Holds(string) bool { return true }

// Close does nothing.
func (volume) Close() error { return nil }

// emptyCache makes durable what volumes wrote out.
func (d *FS) emptyCache() {
	d.cacheMu.Lock()
	all, names := d.cache, d.cachedNames
	d.cache, d.cachedNames = nil, nil
	d.cacheMu.Unlock()
	for _, c := range all {
		c.node.mu.Lock()
		if count := c.upTo - c.node.settled; count > 0 {
			c.node.writeBack(int(count))
		}
		c.node.mu.Unlock()
	}
	if len(names) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for range 2 { // a name that moved to another directory arrives there before it leaves
		for _, dir := range names {
			dir.emptyCache()
		}
	}
}

// unlimited is the size in bytes of a disk without a limit.
const unlimited = 1 << 50

// Space returns what SetFree has left; see vfs.FS. It meets no faults, and is not counted.
func (d *FS) Space(string) (vfs.Space, error) {
	total := d.limit.Load()
	if total < 0 {
		total = unlimited
	}
	return vfs.Space{Total: total, Free: max(0, total-d.used.Load())}, nil
}

// Space is that of the disk.
func (m *Mount) Space(dir string) (vfs.Space, error) { return m.disk.Space(dir) }
