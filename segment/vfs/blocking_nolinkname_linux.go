//go:build nolinkname

package vfs

import "golang.org/x/sys/unix"

// blocking holds the sync system calls. With the build tag nolinkname they are ordinary system
// calls and the package uses no runtime internals. Durability is the same, but throughput is lower
// with many active partitions; blocking_linux.go says why.
var blocking = struct{ Fdatasync, Syncfs func(fd int) error }{unix.Fdatasync, unix.Syncfs}
