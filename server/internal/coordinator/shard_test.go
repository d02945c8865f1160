package coordinator

import (
	"errors"
	"testing"
	"time"
)

func TestLoad(t *testing.T) {
	run(t, func(f *fixture) {
		load := f.expect("replay 0/1")
		_, _ = load.deliver("a"), load.deliver("b")
		f.reads("", loadInProgress)
		load.end(nil)
		f.saw("replay a of producer 7", "replay b of producer 7", "loaded 2")
		f.reads("", "a b")
	})
}

func TestFailedLoadStartsOverWithBackoff(t *testing.T) {
	run(t, func(f *fixture) {
		for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
			load := f.expect("replay 0/1")
			_ = load.deliver("partial")
			load.end(errors.New("read error"))
			f.saw("replay partial of producer 7", "drop: read error")
			f.reads("", loadInProgress)
			f.expectNoCall(seconds*time.Second - 1)
			time.Sleep(time.Nanosecond)
		}
		load := f.expect("replay 0/1")
		_ = load.deliver("a")
		load.end(nil)
		f.saw("replay a of producer 7", "loaded 1")
		f.reads("", "a")
	})
}

func TestUnknownOutcomeReloadsAfterABarrier(t *testing.T) {
	// An error that the Store's contract does not name is an unknown outcome too.
	for _, outcome := range []error{ErrUnknownOutcome, errors.New("other")} {
		runLoaded(t, func(f *fixture) {
			f.put("a")
			inFlight := f.expect("append 0/1 a")
			f.put("b")
			inFlight.end(outcome)
			f.saw("a: "+errName(outcome), "b: "+errName(outcome), "drop: "+errName(outcome))

			f.expect("append 0/1 barrier").end(ErrUnknownOutcome)
			f.reads("", loadInProgress)
			time.Sleep(time.Second)
			f.expect("append 0/1 barrier").end(nil)
			f.reads("", loadInProgress)

			load := f.expect("replay 0/1")
			_ = load.deliver("a") // it was committed after all
			load.end(nil)
			f.reads("", "a")
			f.put("c")
			f.expect("append 0/1 c").end(nil)
			f.reads("", "a c")
		})
	}
}

// A leader rejects writes during a leadership transfer, and goes on in its term if that fails.
func TestDeposedShardReturnsWhenTheLogAcceptsItsTerm(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("a")
		f.expect("append 0/1 a").end(ErrNotCoordinator)
		f.saw("a: not coordinator", "drop: not coordinator")
		f.reads("", notCoordinator)
		f.expect("append 0/1 barrier").end(ErrNotCoordinator)
		f.reads("", notCoordinator)
		time.Sleep(time.Second)
		f.expect("append 0/1 barrier").end(nil)
		f.expect("replay 0/1").end(nil)
		f.reads("", "")
	})
}
