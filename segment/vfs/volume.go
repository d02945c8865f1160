package vfs

import "io"

// Volume is a mounted file system.
type Volume interface {
	// Sync writes out all data written to any file of the volume before the call, and all name
	// changes in its directories, and waits for that. A successful File.Sync of any one of its
	// files afterward makes all of it durable: that flushes the device's cache, and detects whether
	// the file system has shut down meanwhile, which this Sync alone may not report.
	//
	// An error may concern any file of the volume, including another program's, and is reported
	// once. It means that nothing can be relied on. Each open file whose write failed reports that
	// at its own next Sync.
	Sync() error
	// Holds reports whether an existing file or directory is on the volume. A path below the
	// directory may be a link to another volume, or a mount point.
	Holds(name string) bool
	io.Closer
}

// VolumeOpener is implemented by file systems of which some volumes can be synced as a
// whole.
type VolumeOpener interface {
	// OpenVolume opens the volume that holds a directory. It returns errors.ErrUnsupported if the
	// file system type or the operating system cannot keep Volume's contract.
	OpenVolume(dir string) (Volume, error)
}

// OpenVolume opens the volume of a directory; see VolumeOpener. It supports ext4 and XFS on Linux.
func (osFS) OpenVolume(dir string) (Volume, error) { return openVolume(dir) }
