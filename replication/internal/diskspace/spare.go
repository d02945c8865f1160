package diskspace

import (
	"errors"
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
	// SpareLeast is its size in bytes on a node that holds nothing.
	SpareLeast = 256 << 10
	// spareMore is added once the volume has come within SpareNear of its reserve, for the
	// positions of groups and for records that are under way.
	spareMore, SpareNear = 768 << 10, 1 << 30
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
	if lacks := size - s.size.Load(); lacks <= 0 || lacks+Floor > free/2 {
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
// election, and the holes of the metadata's database, half of it at most (see package metagroup).
func (s *Tracker) spareWanted(d Usage, replicas int) int64 {
	size := SpareLeast + diskBlock*int64(replicas)
	if d.Free-d.Reserve < SpareNear {
		size += spareMore
	}
	if info, err := s.fs.Stat(filepath.Join(s.dataDir(), "metadata", "raft.db")); err == nil {
		size += info.Size() / 2
	}
	return size
}

func (s *Tracker) dataDir() string { return filepath.Dir(s.spare.path) }

// KeepSpare grows the spare file to the size that a node with so many replicas needs.
func (s *Tracker) KeepSpare(replicas int) {
	if d := s.Refresh(); d.Reserve > 0 {
		s.spare.grow(s.spareWanted(d, replicas), d.Free)
	}
}

// ReleaseSpare frees a piece of the spare file, after a small write failed for lack of space.
func (s *Tracker) ReleaseSpare() { s.spare.giveUp(sparePiece) }

// OpenDataDir calls open, which locks the data directory. If that fails for lack of space, it
// removes the spare file and calls open again.
func (s *Tracker) OpenDataDir(open func() error) error {
	err := open()
	// open writes only to a directory that is this node's, so the spare file is this node's too.
	if errors.Is(err, vfs.ErrNoSpace) && s.fs.Remove(s.spare.path) == nil {
		err = open()
	}
	if err != nil {
		return err
	}
	if info, err := s.fs.Stat(s.spare.path); err == nil {
		s.spare.size.Store(info.Size())
		if s.setting == 0 || vfs.Room(s.fs, s.dataDir(), info.Size()) != nil {
			s.spare.giveUp(info.Size())
		}
	}
	return nil
}

// SpareBytes returns the size of the spare file.
func (s *Tracker) SpareBytes() int64 { return s.spare.size.Load() }
