package vfs

import (
	"errors"

	"golang.org/x/sys/unix"
)

// WrittenEnd is a position in [from, size] behind which a file of that size holds only zeros, as
// far as the file system knows without reading: preallocated space that was never written. It is
// size where nothing is known.
func WrittenEnd(f File, from, size int64) int64 {
	d, ok := f.(Descriptor)
	for ok && from < size {
		data, err := unix.Seek(int(d.Fd()), from, unix.SEEK_DATA) // nobody uses the file's position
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
