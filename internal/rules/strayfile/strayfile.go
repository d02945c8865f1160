// Package strayfile recognizes the files that macOS adds to other programs' directories. They also
// reach other systems, in archives and on shared volumes.
package strayfile

import (
	"io/fs"
	"os"
	"slices"
	"strings"
)

// Is reports whether an entry is the Finder's .DS_Store, or a file ._NAME, in which macOS keeps the
// extended attributes of NAME. A directory or a link is neither, since a topic may have such a name.
func Is(entry fs.DirEntry) bool {
	if !entry.Type().IsRegular() {
		return false
	}
	return entry.Name() == ".DS_Store" || strings.HasPrefix(entry.Name(), "._")
}

// ReadDirWithout is os.ReadDir without the stray files.
func ReadDirWithout(dir string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	return slices.DeleteFunc(entries, Is), err
}
