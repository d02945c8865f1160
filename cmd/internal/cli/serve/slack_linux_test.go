package serve

import (
	"runtime"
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

func TestTimersStayWhereSignalsAreScarce(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_SIGPENDING, &limit); err != nil {
		t.Fatal(err)
	}
	defer unix.Setrlimit(unix.RLIMIT_SIGPENDING, &limit)
	scarce := unix.Rlimit{Cur: min(minPendingSignals-1, limit.Max), Max: limit.Max}
	if err := unix.Setrlimit(unix.RLIMIT_SIGPENDING, &scarce); err != nil {
		t.Fatal(err)
	}
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(systemTimerSlack), 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	relaxTimers()
	if now, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); time.Duration(now) != systemTimerSlack {
		t.Errorf("the slack is %v (%v)", time.Duration(now), err)
	}
}
