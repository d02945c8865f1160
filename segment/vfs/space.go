package vfs

import (
	"fmt"
	"io/fs"
)

// Space is the size of a volume, in bytes.
type Space struct {
	// Total is all of it.
	Total int64
	// Free is what the user of the FS may still take. The FS that a broker gives to its logs
	// leaves the broker's reserve out.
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

// Room is ErrNoSpace unless n more bytes may be written in a directory. It sets nothing
// aside: who writes much asks again every megabyte or so. A volume that cannot be measured
// has room.
func Room(fsys FS, dir string, n int64) error {
	if space, err := fsys.Space(dir); err == nil && space.Free < n {
		return fmt.Errorf("%w: %d bytes are needed in %s, %d may be used", ErrNoSpace, n, dir, space.Free)
	}
	return nil
}
