package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestKeysFindTheirShards(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("x")
		f.expect("append 0/1 x").end(nil)
		f.partitions = 0
		f.reads("c", "COORDINATOR_NOT_AVAILABLE")
		f.partitions = 3
		f.Lead(1, 4)
		f.reads("a", loadInProgress) // hashes 97, 98, 99: partitions 1, 2, 0
		f.reads("b", notCoordinator)
		f.reads("c", "x")

		var all []string
		for m := range f.All() {
			all = append(all, fmt.Sprint(m.Partition(), m.Term(), m.Active(), m.Loading()))
		}
		slices.Sort(all)
		if want := []string{"0 1 true false", "1 4 false true"}; !slices.Equal(all, want) {
			f.t.Errorf("shards %q, want %q", all, want)
		}
	})
}

func TestOnlyALaterTermReplacesAShard(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.Lead(0, 1)
		f.expectNoCall(0)
		f.Lead(0, 3)
		f.saw("drop: not coordinator")
		f.expect("replay 0/3").end(nil)
		f.Lead(0, 2)
		f.put("a")
		f.expect("append 0/3 a")
	})
}

func TestResignDuringLoad(t *testing.T) {
	run(t, func(f *fixture) {
		load := f.expect("replay 0/1")
		_ = load.deliver("a")
		f.Resign(0)
		if load.ctx.Err() == nil || load.deliver("b") == nil {
			f.t.Error("the load is not told to stop")
		}
		load.end(nil)
		f.saw("replay a of producer 7", "drop: not coordinator")
		f.reads("", notCoordinator)
		f.expectNoCall(time.Minute)
	})
}

// The append succeeds, but its write must not be applied to a machine that has dropped its state.
func TestResignDuringAppend(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("a")
		inFlight := f.expect("append 0/1 a")
		f.put("b")
		f.Resign(0)
		f.saw("b: not coordinator", "drop: not coordinator")
		if inFlight.ctx.Err() == nil {
			f.t.Error("the append is not canceled")
		}
		inFlight.end(nil)
		f.saw("a: not coordinator")
		f.expectNoCall(time.Minute)
	})
}

func TestCloseWaitsForTheStore(t *testing.T) {
	runLoaded(t, func(f *fixture) {
		f.put("a")
		inFlight := f.expect("append 0/1 a")
		go func() {
			f.Close()
			f.note("closed")
		}()
		f.saw("drop: not coordinator")
		inFlight.end(ErrUnknownOutcome)
		f.saw("a: unknown", "closed")
		f.Lead(0, 2)
		synctest.Wait()
		f.reads("", notCoordinator)
	})
}
