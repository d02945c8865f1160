package log

import (
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// pendingSwapFS is a read-only view of a replica's directory as it will be once the switch or swap
// that its manifest has committed is complete.
type pendingSwapFS struct {
	vfs.FS
	manifest *manifest
}

// source returns where a file of the directory is now, searching as moveStaged does.
func (a pendingSwapFS) source(path string) string {
	dir, name := filepath.Split(path)
	from := filepath.Join(dir, stagingName, name)
	if base, ours := segment.ParseName(name); ours && a.manifest.swapping != nil && base == *a.manifest.swapping {
		from = path + segment.SwapSuffix
	} else if !a.manifest.switching {
		return path
	}
	for _, place := range []string{from, path, path + movingSuffix} {
		if there, _ := exists(a.FS, place); there {
			return place
		}
	}
	return path
}

// OpenReadOnly implements vfs.FS.
func (a pendingSwapFS) OpenReadOnly(path string) (vfs.File, error) {
	return a.FS.OpenReadOnly(a.source(path))
}

// pending reports whether files have yet to be moved.
func (a pendingSwapFS) pending(dir string) bool {
	return a.manifest.switching || a.manifest.swapping != nil && slices.ContainsFunc(segment.FileNames(*a.manifest.swapping), func(name string) bool {
		return a.source(filepath.Join(dir, name)) != filepath.Join(dir, name)
	})
}
