package replication

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/segment/vfs"
)

// The reserve binds only this broker. For the day when somebody else fills the volume to the
// last byte it holds a little space in a file, and gives it up a piece at a time, in the moment
// when it is needed: whoever has filled the volume may still be writing.
//
// The file is allocated and never written, read or synced. Whatever a crash leaves of it, or
// nothing, is right; and its errors say nothing about any data, so they are not reported.

const (
	spareName = "spare.space"
	// spareLeast is its size in bytes on a node that holds nothing.
	spareLeast = 256 << 10
	// spareMore is added once the volume has come within spareNear of its reserve, for the
	// positions of groups and for records that are under way.
	spareMore, spareNear = 768 << 10, 1 << 30
	// sparePiece is how many bytes are given up at a time: enough for a trim.
	sparePiece = 128 << 10
)

// spareSpace is that file. All methods may be called concurrently.
type spareSpace struct {
	fs   vfs.FS
	path string

	mu   sync.Mutex   // held while the file changes
	size atomic.Int64 // in bytes
}

// grow makes the file so large, if that leaves most of what is free.
func (s *spareSpace) grow(size, free int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if info, err := s.fs.Stat(s.path); err == nil { // somebody in need of space may have taken it
		s.size.Store(info.Size())
	} else if errors.Is(err, fs.ErrNotExist) {
		s.size.Store(0)
	}
	size -= size % sparePiece
	if lacks := size - s.size.Load(); lacks <= 0 || lacks+spaceFloor > free/2 {
		return
	}
	file, err := s.fs.Open(s.path)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = s.fs.Create(s.path)
	}
	if err != nil {
		return
	}
	defer file.Close()
	if file.Preallocate(0, size) == nil {
		s.size.Store(size)
	}
}

// giveUp frees n bytes, or what is left.
func (s *spareSpace) giveUp(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.size.Load() == 0 {
		return
	}
	file, err := s.fs.Open(s.path)
	if err != nil {
		return
	}
	defer file.Close()
	if size := max(0, s.size.Load()-n); file.Truncate(size) == nil {
		s.size.Store(size)
	}
}

// spareWanted is what a start on a full volume needs: a block a replica for the entry of its
// election, and the holes of the metadata's database, half of it at most (see rewriteFiles).
func (h *Host) spareWanted(d DiskSpace) int64 {
	h.mu.RLock()
	size := spareLeast + diskBlock*int64(len(h.partitions))
	h.mu.RUnlock()
	if d.Free-d.Reserve < spareNear {
		size += spareMore
	}
	if info, err := h.config.FS.Stat(filepath.Join(h.config.DataDir, "metadata", "raft.db")); err == nil {
		size += info.Size() / 2
	}
	return size
}

// keepSpare makes the spare space as large as it should be.
func (h *Host) keepSpare() {
	if d := h.space.look(); d.Reserve > 0 {
		h.space.spare.grow(h.spareWanted(d), d.Free)
	}
}

// openNode opens the data folder, with all the spare space if there is no other.
func (h *Host) openNode() (err error) {
	c, spare := &h.config, &h.space.spare
	h.node, err = openSoundNode(c)
	if errors.Is(err, vfs.ErrNoSpace) && c.FS.Remove(spare.path) == nil { // it writes only to a folder that is its own
		h.node, err = openSoundNode(c)
	}
	if err != nil {
		return err
	}
	if info, err := c.FS.Stat(spare.path); err == nil {
		spare.size.Store(info.Size())
		if c.DiskReserve == 0 || vfs.Room(c.FS, c.DataDir, info.Size()) != nil {
			spare.giveUp(info.Size())
		}
	}
	return nil
}

// explainFull adds what to do to the error of a start that had no space.
func (h *Host) explainFull(err error) error {
	if !isFull(err) {
		return err
	}
	return fmt.Errorf("the volume of %s is full: free a few megabytes outside of that folder, or enlarge it, and start again: %w", h.config.DataDir, err)
}
