package vfs

import (
	"fmt"
	"io/fs"
)

// Space is the size of a volume, in bytes.
type Space struct {
	// Total is the volume's capacity.
	Total int64
	// Free is what the user of the FS may still allocate. The FS that a broker gives to its logs
	// excludes the broker's reserve.
	Free int64
}

// Space measures the volume of a directory; see FS.
func (osFS) Space(dir string) (Space, error) {
	space, err := measure(dir)
	if err != nil {
		return Space{}, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return space, nil
}

// Room returns ErrNoSpace unless n more bytes can be written in a directory. It reserves nothing,
// so a bulk writer calls it again every megabyte or so. A volume that cannot be measured counts as
// having room.
func Room(fsys FS, dir string, n int64) error {
	if space, err := fsys.Space(dir); err == nil && space.Free < n {
		return fmt.Errorf("%w: %d bytes are needed in %s, %d may be used", ErrNoSpace, n, dir, space.Free)
	}
	return nil
}
