package cli

import (
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestTimerSlack(t *testing.T) {
	// The runtime ends the process if its threads answer differently.
	onAllThreads := func(option uintptr, value time.Duration) (time.Duration, syscall.Errno) {
		answer, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, option, uintptr(value), 0)
		return time.Duration(answer), errno
	}
	for started, want := range map[time.Duration]time.Duration{systemTimerSlack: timerSlack, time.Microsecond: time.Microsecond} {
		_, refused := onAllThreads(unix.PR_SET_TIMERSLACK, started) // the race detector is written in C
		relaxTimers()
		if got, errno := onAllThreads(unix.PR_GET_TIMERSLACK, 0); errno != refused || errno == 0 && got != want {
			t.Errorf("started with %v: now %v (%v), want %v", started, got, errno, want)
		}
	}
	onAllThreads(unix.PR_SET_TIMERSLACK, systemTimerSlack)
}
