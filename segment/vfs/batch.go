package vfs

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// Batch is a file system for creating many files and directories, none of which is relied on until
// all are durable. Their syncs do nothing. Settle replaces them with one sync of the volume, where
// each would otherwise cost a journal commit. A crash before Settle returns may leave any subset of
// the changes, in any order. After Settle, the Batch and its files behave like the Scheduled file
// system.
//
// If the volume cannot be synced as a whole, each file and directory is synced on request, as on
// any FS. All methods but Settle may be called concurrently.
type Batch struct {
	*Scheduled
	settled atomic.Bool
	// volume is the batch's own handle. The kernel reports a write-back error once to each open
	// handle of the volume, and the owners of the affected data must see it too.
	volume Volume

	mu        sync.Mutex
	flushFile File // one of the files, opened again for the sync after the volume's
}

// Batch starts a batch. The caller must call Settle.
func (s *Scheduled) Batch() (b *Batch, err error) {
	b = &Batch{Scheduled: s}
	if b.settled.Store(s.scheduler == nil); s.scheduler != nil {
		b.volume, err = s.reopenVolume()
	}
	return b, err
}

// Create makes a new file; see FS.
func (b *Batch) Create(name string) (File, error) {
	file, err := b.Scheduled.Create(name)
	return b.deferSync(name, file, err)
}

// Open opens a file for reading and writing; see FS.
func (b *Batch) Open(name string) (File, error) {
	file, err := b.Scheduled.Open(name)
	return b.deferSync(name, file, err)
}

// deferSync wraps an opened file so that its syncs are left to Settle.
func (b *Batch) deferSync(name string, file File, err error) (File, error) {
	if err != nil || b.settled.Load() || !b.volume.Holds(name) {
		return file, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.flushFile == nil {
		if b.flushFile, err = b.FS.Open(name); err != nil {
			file.Close()
			return nil, err
		}
	}
	later := unsyncedFile{file, b}
	if d, ok := file.(Descriptor); ok {
		return describedFile{later, d}, nil
	}
	return later, nil
}

// SyncDir makes the names in a directory durable, or leaves that to Settle; see FS.
func (b *Batch) SyncDir(dir string) error {
	if !b.settled.Load() && b.volume.Holds(dir) {
		return nil
	}
	return b.Scheduled.SyncDir(dir)
}

// ErrVolumeSync means that a sync of the volume failed, perhaps because of another program's file.
var ErrVolumeSync = errors.New("some file of the volume could not be written")

// Settle makes all changes of the batch durable, and ends it. After an error the files must be
// created again, and any error but ErrVolumeSync is as final as one of File.Sync. No other
// goroutine may use the batch or its files meanwhile.
func (b *Batch) Settle() error {
	defer b.settled.Store(true)
	if b.volume == nil {
		return nil // no sync was deferred
	}
	defer b.volume.Close() // the handles were used only to sync
	if b.flushFile == nil {
		return nil // no file was touched
	}
	defer b.flushFile.Close()
	volumeErr := b.volume.Sync()
	if err := b.flushFile.Sync(); err != nil {
		return fmt.Errorf("sync the volume: %w", err)
	}
	if volumeErr != nil {
		return fmt.Errorf("%w: %w", ErrVolumeSync, volumeErr)
	}
	return nil
}

// unsyncedFile is a file whose Sync does nothing until Settle.
type unsyncedFile struct {
	File
	batch *Batch
}

// Sync makes data and length durable; see File.
func (f unsyncedFile) Sync() error {
	if !f.batch.settled.Load() {
		return nil
	}
	return f.File.Sync()
}
