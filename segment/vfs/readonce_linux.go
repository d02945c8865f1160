package vfs

import "golang.org/x/sys/unix"

// ReadOnce is File.ReadAt for bulk data that will not be read again soon. On Linux 6.14 and later,
// pages that were not cached do not stay in the page cache, so that copying old files does not
// evict hot data. Elsewhere it is ReadAt.
func ReadOnce(f File, p []byte, off int64) (int, error) {
	real, ok := f.(*osFile)
	if !ok {
		return f.ReadAt(p, off)
	}
	read := 0
	for read < len(p) {
		n := 0
		err := withDescriptor(real.file, "preadv2", func(fd int) (err error) {
			n, err = unix.Preadv2(fd, [][]byte{p[read:]}, off+int64(read), unix.RWF_DONTCACHE)
			return err
		})
		if err != nil || n <= 0 { // unsupported here, or EOF or an error, which ReadAt reports
			rest, err := f.ReadAt(p[read:], off+int64(read))
			return read + rest, err
		}
		read += n
	}
	return read, nil
}
