package coordinator

import (
	"testing"
	"time"
)

func TestWritesAreAppendedInOrderOneBatchAtATime(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("a")
		first := f.expect("append 0/1 a")
		f.put("bb", "cc", "d", "large", "e") // a batch holds 4 bytes
		f.expectNoCall(time.Second)
		f.reads("", "")
		first.end(nil)
		f.reads("", "a")
		for _, batch := range []string{"bb cc", "d", "large", "e"} {
			f.expect("append 0/1 " + batch).end(nil)
		}
		f.saw("a: ok", "bb: ok", "cc: ok", "d: ok", "large: ok", "e: ok")
	})
}

func TestRejectedWriteKeepsTheState(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("aaaa", "bbbb", "c")
		f.expect("append 0/1 aaaa").end(nil)
		f.expect("append 0/1 bbbb").end(ErrRejected)
		f.expect("append 0/1 c").end(nil)
		f.saw("aaaa: ok", "bbbb: rejected", "c: ok")
		f.reads("", "aaaa c")
	})
}

func TestQueueFullCountsTheBatchInFlight(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		full := func() (full bool) {
			f.with(func(m *table) { full = m.QueueFull() })
			return full
		}
		f.put("aaaa", "bbbbb")
		inFlight := f.expect("append 0/1 aaaa")
		at9 := full()
		f.put("c")
		at10 := full()
		inFlight.end(nil)
		if at6 := full(); at9 || !at10 || at6 {
			f.t.Errorf("full at 9, 10 and 6 bytes of 10: %t, %t, %t", at9, at10, at6)
		}
	})
}

func TestAppendHasADeadline(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("a")
		if at, _ := f.expect("append 0/1 a").ctx.Deadline(); time.Until(at) != 10*time.Second {
			f.t.Errorf("the deadline is in %v", time.Until(at))
		}
	})
}
