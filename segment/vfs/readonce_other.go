//go:build !linux

package vfs

// ReadOnce is File.ReadAt for bulk data that will not be read again soon.
func ReadOnce(f File, p []byte, off int64) (int, error) { return f.ReadAt(p, off) }
