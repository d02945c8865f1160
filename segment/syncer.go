package segment

import (
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/segment/vfs"
)

// frameSyncer is the one place from which the frames of the segment being written are
// synced: by the goroutine that writes them, and, where that does not wait for the
// disk, by whoever makes them durable later, beside it.
//
// Two syncs never run at once, and none follows one that failed. Of two that run
// beside each other the kernel tells one alone that it could not write, and the other
// would take the same frames for durable.
type frameSyncer struct {
	file  vfs.File
	index *IndexFile

	// written is behind the last whole frame in the file, synced is behind the last
	// one that is on the disk.
	written, synced atomic.Int64

	// sem has one slot, taken during a sync and during a cut. It is no mutex: a disk may
	// hang with it.
	sem    chan struct{}
	failed error // guarded by turn
}

func newFrameSyncer(file vfs.File, index *IndexFile) *frameSyncer {
	return &frameSyncer{file: file, index: index, sem: make(chan struct{}, 1)}
}

// lock waits for the sync under way; end is the end of this one.
func (s *frameSyncer) lock()   { s.sem <- struct{}{} }
func (s *frameSyncer) unlock() { <-s.sem }

// pending reports whether there are frames that are not on the disk.
func (s *frameSyncer) pending() bool { return s.synced.Load() < s.written.Load() }

// syncNow syncs the file.
func (s *frameSyncer) syncNow() error {
	s.lock()
	defer s.unlock()
	return s.syncLocked()
}

// syncLocked is now for who has the turn.
func (s *frameSyncer) syncLocked() error {
	if s.failed != nil {
		return s.failed
	}
	to := s.written.Load() // what is written from here on may be in it or not
	if err := s.file.Sync(); err != nil {
		err = syncError("segment", err)
		if errors.Is(err, ErrSync) {
			s.failed = err
		}
		return err
	}
	s.synced.Store(to)
	return nil
}

// syncPending syncs the file if there are frames that are not on the disk, and then writes
// the index entries that this proves; without wait, those wait for the next call while
// the index is synced.
func (s *frameSyncer) syncPending(wait bool) error {
	s.lock()
	defer s.unlock()
	if s.pending() || s.failed != nil {
		if err := s.syncLocked(); err != nil {
			return err
		}
	}
	return s.index.Flush(wait, s.synced.Load())
}
