//go:build !linux

package vfs

// WrittenEnd returns a position in [from, size] after which a file of that size holds only zeros.
func WrittenEnd(_ File, _, size int64) int64 { return size }
