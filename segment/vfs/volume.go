package vfs

import "io"

// Volume is what holds a folder: a mounted file system.
type Volume interface {
	// Sync writes out what was written to any file of the volume before the call, and
	// the names that were set or removed in any of its folders, and waits for it. A Sync
	// of any one of the files that returns nil after it makes all of that durable: it
	// empties the cache of the device, and finds out whether the file system gave up
	// meanwhile, of which Sync alone may say nothing. An error may be about any file of the
	// volume, another program's too, and is reported once. It says that nothing can be
	// relied on; each open file whose write failed reports that to its own next Sync.
	Sync() error
	// Holds reports whether a file or folder, which exists, is on the volume: one below
	// the folder may be a link to another volume, or another may be mounted there.
	Holds(name string) bool
	io.Closer
}

// VolumeOpener is implemented by file systems of which some volumes can be synced as a
// whole.
type VolumeOpener interface {
	// OpenVolume opens the volume that holds a folder; errors.ErrUnsupported where its
	// kind, or the system, does not promise what Volume does.
	OpenVolume(dir string) (Volume, error)
}

// OpenVolume opens the volume of a folder; see VolumeOpener. Linux has ext4 and XFS.
func (osFS) OpenVolume(dir string) (Volume, error) { return openVolume(dir) }
