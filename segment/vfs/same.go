package vfs

import (
	"io/fs"
	"os"
)

// SameFile reports whether two results of Stat describe the same file, under any names. A file that
// was removed and recreated is a different one, as long as the old one is open. It does not work
// for directories.
func SameFile(a, b fs.FileInfo) bool {
	// The second is for crashfs: its files are pointers.
	return os.SameFile(a, b) || a.Sys() == b.Sys()
}
