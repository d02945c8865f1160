package coordinator

import (
	"testing"
	"time"
)

// TestTimers checks that timers fire in the order of their deadlines, and stopped ones never.
func TestTimers(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		began := time.Now()
		add := func(d time.Duration) (timer *Timer) {
			f.with(func(m *table) {
				timer = m.AfterFunc(d, func() {
					if m.mu.TryLock() {
						m.mu.Unlock()
						f.note("without the lock")
					}
					f.note("%v at %v", d, time.Since(began))
				})
			})
			return timer
		}
		add(5 * time.Second)
		stopped := add(2 * time.Second)
		add(3 * time.Hour) // longer than the goroutine sleeps without a timer
		add(time.Second)
		fired := add(0)
		time.Sleep(1500 * time.Millisecond)
		f.with(func(*table) {
			for _, timer := range []*Timer{stopped, stopped, fired, nil} {
				timer.Stop()
			}
		})
		time.Sleep(4 * time.Hour)
		f.saw("0s at 0s", "1s at 1s", "5s at 5s", "3h0m0s at 3h0m0s")
	})
}

// A timer that has left the heap may wait for the shard's lock while the holder stops it.
func TestStopWinsAgainstADueTimer(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		var timer *Timer
		f.with(func(m *table) {
			timer = m.AfterFunc(time.Second, func() { f.note("fired") })
			timer.Stop()
		})
		timer.fire()
		f.saw()
	})
}

func TestTimersEndWithTheState(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.with(func(m *table) { m.AfterFunc(time.Second, func() { f.note("old timer") }) })
		f.put("a")
		f.expect("append 0/1 a").end(ErrUnknownOutcome)
		f.expect("append 0/1 barrier").end(nil)
		f.expect("replay 0/1").end(nil)
		f.with(func(m *table) { m.AfterFunc(time.Second, func() { f.note("new timer") }) })
		time.Sleep(time.Minute)
		f.saw("a: unknown", "drop: unknown", "loaded 0", "new timer")
	})
}

func TestEvery(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		began := time.Now()
		f.Every(time.Minute, func(m *table) { f.note("%d at %v", m.Partition(), time.Since(began)) })
		time.Sleep(150 * time.Second)
		f.saw("0 at 1m0s", "0 at 2m0s")
	})
}
