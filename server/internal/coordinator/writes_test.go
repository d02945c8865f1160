package coordinator

import (
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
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

// apply queues a write of a record for each value, and changes the table at once.
func (f *fixture) apply(values ...string) {
	f.t.Helper()
	var records []segment.Record
	for _, v := range values {
		records = append(records, record(v))
	}
	w := &Write{Size: len(values), Applied: true, Records: func() []segment.Record { return records }}
	w.Done = func(err error) {
		if err == nil {
			f.note("%s: at %d", values[0], w.Offset)
		} else {
			f.note("%s: %s", values[0], errName(err))
		}
	}
	f.with(func(m *table) {
		m.values = append(m.values, values...)
		m.Enqueue(w)
	})
}

func (f *fixture) afterDurable(name string) {
	f.t.Helper()
	f.with(func(m *table) { m.AfterDurable(func(err error) { f.note("%s: %s", name, errName(err)) }) })
}

func TestWriteLearnsItsOffset(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("a")
		first := f.expect("append 0/1 a")
		f.apply("b", "c")
		f.apply("d")
		first.end(nil)
		f.expect("append 0/1 b c d").end(nil)
		f.saw("a: ok", "b: at 100", "d: at 102")
	})
}

func TestRejectedAppliedWriteReloadsWithoutABarrier(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		reject := func(pause time.Duration) {
			t.Helper()
			f.apply("a")
			inFlight := f.expect("append 0/1 a")
			f.put("b")
			f.afterDurable("waiter")
			inFlight.end(ErrRejected)
			f.saw("a: rejected", "b: rejected", "waiter: rejected", "drop: rejected")
			f.reads("", loadInProgress)
			f.expectNoCall(pause - 1)
			time.Sleep(time.Nanosecond)
			f.expect("replay 0/1").end(nil)
			f.saw("loaded 0")
			f.reads("", "")
		}
		reject(time.Second)
		reject(2 * time.Second)
		f.put("c")
		f.expect("append 0/1 c").end(nil)
		f.saw("c: ok")
		reject(time.Second)
	})
}

func TestAfterDurableWaitsOnlyForEarlierWrites(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.afterDurable("idle")
		f.saw("idle: ok")
		f.put("a")
		inFlight := f.expect("append 0/1 a")
		f.afterDurable("after a")
		f.put("bbbb")
		f.afterDurable("after b")
		f.put("c")
		f.afterDurable("after c")
		f.saw()
		inFlight.end(nil)
		f.saw("a: ok", "after a: ok")
		f.expect("append 0/1 bbbb").end(ErrRejected) // it changed nothing, so the state is valid
		f.saw("bbbb: rejected", "after b: ok")
		f.expect("append 0/1 c").end(ErrUnknownOutcome)
		f.saw("c: unknown", "after c: unknown", "drop: unknown")
	})
}

func TestAfterDurableFailsWhenTheShardClosesDuringTheAppend(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.apply("a")
		inFlight := f.expect("append 0/1 a")
		f.afterDurable("waiter")
		f.Resign(0)
		inFlight.end(nil)
		f.saw("drop: not coordinator", "a: not coordinator", "waiter: not coordinator")
	})
}
