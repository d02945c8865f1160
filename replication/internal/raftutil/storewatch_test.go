package raftutil

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestStoppedProcessDoesNotTakeItsDiskForHung: a call that is in flight while the process is
// suspended or starved of CPU cannot return in that time.
func TestStoppedProcessDoesNotTakeItsDiskForHung(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck := 0
		w := NewStoreWatch(nil, func() uint64 { return 1 }, func() { stuck++ })
		w.Begin()
		defer w.End()
		now := time.Now()
		for _, pause := range []time.Duration{StuckInterval, time.Minute, StuckInterval} {
			now = now.Add(pause)
			w.check(now)
		}
		if stuck > 0 {
			t.Error("the disk counts as hung after the process was stopped")
		}
		for range StuckLimit / StuckInterval {
			now = now.Add(StuckInterval)
			w.check(now)
		}
		if stuck == 0 {
			t.Error("a disk that hangs is not noticed after the process was stopped")
		}
	})
}
