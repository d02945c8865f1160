//go:build !linux

package vfs

// WrittenEnd is a position in [from, size] behind which a file of that size holds only zeros.
func WrittenEnd(_ File, _, size int64) int64 { return size }
