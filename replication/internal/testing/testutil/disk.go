package testutil

import (
	"errors"
	"io/fs"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// Stall makes every change to a file whose path contains path hang until release is called.
func Stall(t *testing.T, fsys *crashfs.FS, path string) (release func()) {
	back := make(chan struct{})
	fault := fsys.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: path, Repeat: true, Stall: back})
	release = sync.OnceFunc(func() {
		fault.Remove()
		close(back)
	})
	t.Cleanup(release) // or the replica could not be stopped
	return release
}

// IsOnDisk reports whether a file or directory exists.
func IsOnDisk(disk *crashfs.FS, name string) bool {
	_, err := disk.Stat(name)
	return !errors.Is(err, fs.ErrNotExist)
}
