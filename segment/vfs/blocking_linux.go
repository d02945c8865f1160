//go:build !nolinkname

package vfs

import (
	"syscall"
	_ "unsafe" // for go:linkname
)

// Go assumes that every system call is short: the goroutine keeps its processor until the runtime's
// monitor has seen it in the call twice. So between two checks of the monitor, no more syncs can
// start than there are processors. The others wait for a processor, along with all other work of
// the node, instead of in Schedule, where they would have shared one sync of the volume. A sync is
// known to block, so it gives up its processor at once. With this, three brokers on two cores, with
// 500 partitions written one record at a time, acknowledge 50% more.
//
// The runtime exports no way to say that a call blocks, but has promised to keep these two
// functions (go.dev/issue/67401). The build tag nolinkname turns their use off.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// blockingCall makes a blocking system call on a descriptor. Between the two runtime calls the
// goroutine has no processor, so its stack must not grow and the race detector must not be called.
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
