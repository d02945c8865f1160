//go:build !nolinkname

package vfs

import (
	"syscall"
	_ "unsafe" // for go:linkname
)

// Go takes every system call for a short one: the goroutine keeps its processor until the runtime's
// monitor has found it there twice. So no more syncs than there are processors can begin between two
// of its looks. The others wait for a processor, with everything else that the node has to do, and
// not in Schedule, where they would have shared one sync of the volume. Of a sync it is known that
// it waits, so it gives its processor away at once. Three brokers on two cores, with 500 partitions
// that are written to a record at a time, acknowledge half as many again.
//
// The runtime has no exported way to say so. It has promised to keep these two (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// blockingCall is a system call that takes a descriptor and will wait. Between the two calls of the
// runtime the goroutine has no processor: its stack must not grow, nor the race detector be called.
//
//go:nosplit
//go:norace
//go:noinline
func blockingCall(number, fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(number, fd, 0, 0, 0, 0, 0)
	exitsyscall()
	return errno
}
