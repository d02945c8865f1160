package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// WrittenEnd returns a position in [from, size] after which a file of that size holds only zeros:
// preallocated space that was never written. It asks the file system without reading, and returns
// size if that does not know.
func WrittenEnd(f File, from, size int64) int64 {
	d, ok := f.(Descriptor)
	for ok && from < size {
		// No other code uses the file position.
		data, err := unix.Seek(int(d.Fd()), from, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return from
		}
		if err == nil {
			from, err = unix.Seek(int(d.Fd()), data, unix.SEEK_HOLE)
		}
		ok = err == nil && from > data
	}
	return size
}
