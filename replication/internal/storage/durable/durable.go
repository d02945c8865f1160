// Package durable spares a start after a crash the rewriting of files that are known to be on disk.
//
// A rename whose sync failed stays visible until the power is cut, and no later sync writes it. A
// new process cannot tell such a file from others, so log.Open replaces each manifest, checkpoint
// and header. This layer of the file system puts a label on a replaced file once the sync of its
// directory has succeeded:
//
//	labeled := durable.Wrap(fsys, disk)
//	l, err := log.Open(log.Options{FS: labeled, Dir: dir, Durable: labeled.Has})
//
// The label belongs to the file and not to its name, and these files never change in place. So a file
// has none if a program without this layer has replaced it, and a label needs no sync: one
// that is lost only costs the rewrite.
package durable

import (
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/segment/vfs"
)

// labeler is a file system that can keep a number with a file.
type labeler interface {
	SetLabel(name string, label uint32) error
	Label(name string) (label uint32, found bool)
}

// FS labels the files that are replaced through it. It is safe for concurrent use.
type FS struct {
	vfs.FS
	labels labeler     // nil if the disk keeps none
	failed atomic.Bool // a sync has failed, so later ones prove nothing

	stripes [64]stripe
}

// A stripe holds the state of some directories. Its lock is held while their files are labeled, so
// that none is replaced meanwhile.
type stripe struct {
	mu      sync.Mutex
	renames uint64 // how many have ended
	dirs    map[string]*directory
}

// directory is one that is being synced, or has files to label.
type directory struct {
	replaced map[string]uint64 // the number of each file's rename
	covered  uint64            // the last rename before a sync that has ended
	syncing  int
}

// Wrap returns fsys with labels. disk is the lowest layer of fsys, which keeps them if it can.
func Wrap(fsys, disk vfs.FS) *FS {
	labels, _ := disk.(labeler)
	return &FS{FS: fsys, labels: labels}
}

// checksum is the label of a file with that name. A file that was moved thus has the wrong one.
func checksum(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) }

// Has reports whether a file is known to be on disk under its name.
func (f *FS) Has(name string) bool {
	if f.labels == nil {
		return false
	}
	label, found := f.labels.Label(name)
	return found && label == checksum(name)
}

// Rename implements vfs.FS. Only the renames of vfs.PlaceFile and its like lead to a label, because
// the content of such a file is durable no later than its name.
func (f *FS) Rename(oldName, newName string) error {
	dir := filepath.Dir(newName)
	f.edit(dir, func(_ *stripe, d *directory) { delete(d.replaced, newName) })

	err := f.FS.Rename(oldName, newName)
	if err != nil || oldName != newName+vfs.TempSuffix {
		return err
	}

	f.edit(dir, func(s *stripe, d *directory) {
		s.renames++
		d.replaced[newName] = s.renames
	})
	return nil
}

// SyncDir implements vfs.FS.
func (f *FS) SyncDir(dir string) error {
	return f.SyncWith([]string{dir}, func() error { return f.FS.SyncDir(dir) })
}

// SyncWith calls syncAll, which makes the names in dirs durable, and then labels their files.
func (f *FS) SyncWith(dirs []string, syncAll func() error) error {
	before := make([]uint64, len(dirs))
	for i, dir := range dirs {
		f.edit(dir, func(s *stripe, d *directory) {
			d.syncing++
			before[i] = s.renames
		})
	}

	err := syncAll()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		clear(before) // The sync has covered nothing, but it has not failed either.
	} else if err != nil {
		f.failed.Store(true)
	}

	for i, dir := range dirs {
		f.edit(dir, func(_ *stripe, d *directory) {
			d.syncing--
			d.covered = max(d.covered, before[i])

			// Of two concurrent syncs, the kernel reports an error to only one.
			if d.syncing == 0 {
				f.labelCovered(d)
			}
		})
	}
	return err
}

// labelCovered labels and forgets the files whose renames have been synced.
func (f *FS) labelCovered(d *directory) {
	for name, rename := range d.replaced {
		if rename > d.covered {
			continue
		}
		delete(d.replaced, name)

		if f.labels != nil && !f.failed.Load() {
			_ = f.labels.SetLabel(name, checksum(name)) // without it the file is rewritten
		}
	}
}

// edit changes the state of a directory under its lock.
func (f *FS) edit(dir string, change func(*stripe, *directory)) {
	dir = filepath.Clean(dir)
	s := &f.stripes[checksum(dir)%uint32(len(f.stripes))]
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.dirs == nil {
		s.dirs = map[string]*directory{}
	}
	d := s.dirs[dir]
	if d == nil {
		d = &directory{replaced: map[string]uint64{}}
		s.dirs[dir] = d
	}

	change(s, d)
	if d.syncing == 0 && len(d.replaced) == 0 {
		delete(s.dirs, dir)
	}
}
