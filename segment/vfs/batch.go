package vfs

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// Batch is a file system on which many files and folders are made of which nobody relies
// on any before all are durable. Their syncs do nothing: Settle makes up for all of them,
// with one sync of the volume, where each by itself would cost a commit of the journal.
// A crash before Settle has returned leaves anything of what was done on it, in any order.
// After it, files and file system go on as the Scheduled one.
//
// Where the volume cannot be synced as a whole, each file and folder is synced when it is
// asked for, as on any FS. All methods but Settle may be called concurrently.
type Batch struct {
	*Scheduled
	settled atomic.Bool
	// volume is the batch's own: the system tells of data that it could not write once to
	// each that has the volume open, and those whose data it was must hear of it, too.
	volume Volume

	mu        sync.Mutex
	flushFile File // one of the files, open once more for the sync behind that of the volume
}

// Batch begins one, which must be settled.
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

// deferSync leaves the syncs of a file that was opened to Settle.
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

// SyncDir makes the names in a folder durable, or leaves that to Settle; see FS.
func (b *Batch) SyncDir(dir string) error {
	if !b.settled.Load() && b.volume.Holds(dir) {
		return nil
	}
	return b.Scheduled.SyncDir(dir)
}

// ErrVolumeSync is a sync of the volume that failed, perhaps for a file of another program.
var ErrVolumeSync = errors.New("some file of the volume could not be written")

// Settle makes everything durable that was done on the batch, and ends it. After an error what
// was made must be made anew; any but ErrVolumeSync is as final as that of File.Sync. Nobody
// else may use the batch, or its files, meanwhile.
func (b *Batch) Settle() error {
	defer b.settled.Store(true)
	if b.volume == nil {
		return nil // nothing was put off
	}
	defer b.volume.Close() // these were only synced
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

// unsyncedFile is a file whose Sync is left to Settle, before that.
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
