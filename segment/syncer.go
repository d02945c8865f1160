package segment

import (
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/segment/vfs"
)

// frameSyncer is the only place that syncs the frames of the active segment. The writing goroutine
// uses it, and so does the concurrent flusher if appends do not wait for the disk.
//
// Two syncs never run at once, and none follows a failed one. Of two concurrent syncs the kernel
// reports a write error to only one, and the other would take the same frames as durable.
type frameSyncer struct {
	file  vfs.File
	index *IndexFile

	// written is the position after the last whole frame in the file, and synced after the last
	// that is on disk.
	written, synced atomic.Int64

	// sem is held during a sync and during a truncation. It is a channel rather than a mutex
	// because a disk may hang while it is held.
	sem    chan struct{}
	failed error // guarded by sem
}

func newFrameSyncer(file vfs.File, index *IndexFile) *frameSyncer {
	return &frameSyncer{file: file, index: index, sem: make(chan struct{}, 1)}
}

// lock waits for the sync in flight and takes sem.
func (s *frameSyncer) lock()   { s.sem <- struct{}{} }
func (s *frameSyncer) unlock() { <-s.sem }

// pending reports whether there are frames that are not on disk.
func (s *frameSyncer) pending() bool { return s.synced.Load() < s.written.Load() }

// syncNow syncs the file.
func (s *frameSyncer) syncNow() error {
	s.lock()
	defer s.unlock()
	return s.syncLocked()
}

// syncLocked is syncNow for a caller that holds sem.
func (s *frameSyncer) syncLocked() error {
	if s.failed != nil {
		return s.failed
	}
	to := s.written.Load() // later writes may or may not be covered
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

// syncPending syncs the file if it has unsynced frames, and then writes their index entries. Unless
// wait is set, those are left for the next call if the index is being synced.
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
