package vfs

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// osVolume is a volume, represented by an open directory on it.
type osVolume struct {
	dir    *os.File
	device uint64
}

// openVolume opens a volume whose syncfs is reliable. Since Linux 5.8, syncfs reports write-back
// errors of all files to each open handle of the volume; earlier it reported none. ext4 and XFS are
// known to wait for the data and for the journal, which holds the names. They do not always flush
// the device's cache if the journal had nothing to write, but fdatasync does on both.
func openVolume(dir string) (Volume, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return nil, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	if kind := int64(stat.Type); kind != unix.EXT4_SUPER_MAGIC && kind != unix.XFS_SUPER_MAGIC {
		return nil, fmt.Errorf("sync a volume of kind %#x: %w", kind, errors.ErrUnsupported)
	}
	if major, minor := kernelVersion(); major < 5 || major == 5 && minor < 8 {
		return nil, fmt.Errorf("sync a volume on Linux %d.%d: %w", major, minor, errors.ErrUnsupported)
	}
	file, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	var of unix.Stat_t
	if err := unix.Stat(dir, &of); err != nil {
		file.Close()
		return nil, &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	return &osVolume{file, of.Dev}, nil
}

// kernelVersion is 0.0 if it cannot be known.
func kernelVersion() (major, minor int) {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return 0, 0
	}
	if _, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor); err != nil {
		return 0, 0
	}
	return major, minor
}

// Sync is syncfs; see Volume.
func (v *osVolume) Sync() error { return withDescriptor(v.dir, "syncfs", blocking.Syncfs) }

// Holds compares the devices; see Volume.
func (v *osVolume) Holds(name string) bool {
	var stat unix.Stat_t
	return unix.Stat(name, &stat) == nil && stat.Dev == v.device
}

// Close closes the directory.
func (v *osVolume) Close() error { return v.dir.Close() }
