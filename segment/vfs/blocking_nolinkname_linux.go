//go:build nolinkname

package vfs

import "syscall"

// blockingCall makes an ordinary system call. With the build tag nolinkname the package uses no
// runtime internals. Durability is the same, but throughput is lower with many active partitions;
// blocking_linux.go says why.
func blockingCall(number, fd uintptr) syscall.Errno {
	_, _, errno := syscall.Syscall(number, fd, 0, 0)
	return errno
}
