package serve

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// While any goroutine runs or is in a system call, the monitor thread of Go's runtime wakes every
// 20 µs and the timer slack of its thread. A broker is never at rest for long enough to slow it
// down, so that half of all its context switches are the monitor's, and each takes a core from
// somebody who works. With more slack three brokers on two cores need a sixth less processor time,
// at 5,000 records a second as at full load from a producer that compresses, and answer no later.
//
// The price: a timer, which Go rounds to a millisecond anyway, may be late by this much; and a
// processor stays for up to twice as long with a read that waits for the disk. Syncs keep none.
const (
	timerSlack       = time.Millisecond
	systemTimerSlack = 50 * time.Microsecond
)

// minPendingSignals is the lowest ulimit -i at which the slack is set. The runtime tells each thread
// by a queued signal, and waits for ever, with the world stopped, if the system refuses one.
const minPendingSignals = 256

// relaxTimers applies timerSlack to all threads, which later ones inherit, unless the process was
// started with a slack of its own (systemd's TimerSlackNSec). Where the system refuses, or the
// program was linked with C, the broker only costs more.
func relaxTimers() {
	var pending unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_SIGPENDING, &pending) != nil || pending.Cur < minPendingSignals {
		return
	}
	if now, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err == nil && time.Duration(now) == systemTimerSlack {
		_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	}
}
