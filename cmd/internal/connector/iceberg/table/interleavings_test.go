package table

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/archive/store"
)

func TestKillBeforeTheCommit(t *testing.T) {
	r := newRig(t)
	table := r.create()

	r.at("put", versionName(2), r.kill)
	expectError(t, r.tryAppend(table, firstSchema, 3, 0), "killed")
	r.revive()

	table = r.open()
	must(t, r.tryAppend(table, firstSchema, 3, 0))
	if files := r.named(dataKind.suffix); len(files) != 2 {
		t.Fatalf("want a file and an orphan: %v", files)
	}

	must(t, table.Sweep(r.ctx))
	r.expectClean(3)
}

func TestKillBeforeTheHint(t *testing.T) {
	r := newRig(t)
	table := r.create()

	r.at("put", hintName, r.kill)
	expectError(t, r.tryAppend(table, firstSchema, 3, 0), "killed")
	r.revive()

	must(t, r.open().RepairHint(r.ctx))
	r.expectClean(3)
}

func TestCommitSucceedsAndReportsAnError(t *testing.T) {
	for _, reported := range []error{errors.New("connection reset"), store.ErrExists} {
		r := newRig(t)
		table := r.create()

		r.at("put", versionName(2), func(serve func() error) error { return errors.Join(serve(), reported) })
		r.appendRows(table, 2)
		r.expectClean(2)
	}
}

func TestCommitArrivesAfterItsWriterHasGivenUp(t *testing.T) {
	r := newRig(t)
	table := r.create()

	var arrive func() error
	r.at("put", versionName(2), func(serve func() error) error {
		arrive = serve
		return errors.New("timeout")
	})
	expectError(t, r.tryAppend(table, firstSchema, 3, 0), "timeout")
	must(t, r.keepUp(r.open()))

	must(t, arrive())
	must(t, r.keepUp(r.open()))
	r.expectClean(3)
}

func TestTwoCopiesCommitOneVersion(t *testing.T) {
	r := newRig(t)
	loser := r.create()

	r.at("put", versionName(2), func(serve func() error) error {
		must(t, r.tryAppend(r.open(), firstSchema, 5, 0))
		return serve()
	})
	expectError(t, r.tryAppend(loser, firstSchema, 3, 0), ErrSuperseded.Error())

	loser = r.open()
	r.appendRows(loser, 1)
	must(t, r.keepUp(loser))
	r.expectClean(6)
}

func TestCopySleepsForThirtyVersions(t *testing.T) {
	r := newRig(t)
	sleeper := r.create()
	other := r.open()

	r.at("put", versionName(2), func(serve func() error) error {
		r.appendRows(other, 29)
		r.now = r.now.Add(2 * retention)
		r.appendRows(other, 1)
		must(t, r.keepUp(other))

		// The name is free again.
		must(t, serve())
		return nil
	})
	expectError(t, r.tryAppend(sleeper, firstSchema, 3, 0), ErrSuperseded.Error())
	if r.get(hintName) != string(other.hint()) {
		t.Error("the sleeper has written the hint")
	}

	must(t, other.DeleteExpired(r.ctx))
	r.expectClean(30)
}

func TestSleepingCopyWritesAnOldHint(t *testing.T) {
	r := newRig(t)
	sleeper := r.create()

	var other *Table
	r.at("put", hintName, func(serve func() error) error {
		other = r.open()
		r.appendRows(other, 2)
		return serve()
	})
	r.appendRows(sleeper, 1)

	must(t, other.RepairHint(r.ctx))
	r.expectClean(3)
}

func TestSweepLeavesTheFilesOfTheNextVersion(t *testing.T) {
	r := newRig(t)
	table := r.create()

	r.at("put", versionName(2), func(serve func() error) error {
		must(t, r.open().Sweep(r.ctx))
		return serve()
	})
	r.appendRows(table, 1)
	r.expectClean(1)
}

func TestDraftCannotJoinALaterVersion(t *testing.T) {
	r := newRig(t)
	table := r.create()

	draft, a, err := r.prepare(table, firstSchema, 1, 0)
	must(t, err)
	r.appendRows(table, 1)

	expectError(t, draft.Commit(r.ctx, a), ErrSuperseded.Error())
	draft.Discard(r.ctx)
	r.expectClean(1)
}

// dueForAllUpkeep returns a table of 18 rows and two schemas, whose next append starts a merge, and lets the
// inputs of an earlier one expire.
func dueForAllUpkeep(t *testing.T) *rig {
	r := newRig(t)
	table := r.create()

	r.appendRows(table, 10)
	must(t, table.Compact(r.ctx))
	r.appendRows(table, 7)
	must(t, r.tryAppend(table, laterSchema, 1, 0))

	r.now = r.now.Add(2 * retention)
	return r
}

// atEachRequest runs a start, an append and upkeep once for each request that they make, which interrupt gets.
// Each time, all snapshots must read, and the next writer must leave no garbage.
func atEachRequest(t *testing.T, interrupt func(r *rig, serve func() error) error) {
	t.Parallel()
	base := dueForAllUpkeep(t)

	for nth := 1; ; nth++ {
		r := base.clone()
		var mu sync.Mutex
		requests := 0
		r.store.Inject(func(_ context.Context, _, _ string, serve func() error) error {
			mu.Lock()
			requests++
			isNth := requests == nth
			mu.Unlock()

			if isNth {
				return interrupt(r, serve)
			}
			return serve()
		})

		table, err := Open(r.ctx, r.options())
		if err == nil && r.tryAppend(table, laterSchema, 1, 0) == nil {
			_ = r.keepUp(table)
		}
		r.revive()
		r.readSnapshots()

		next := r.open()
		r.appendRows(next, 1)
		must(t, r.keepUp(next))
		r.expectClean(next.Position().Offsets[0])

		if t.Failed() {
			t.Fatalf("at request %d", nth)
		}
		if requests < nth {
			return
		}
	}
}

func TestKillAtEachRequest(t *testing.T) {
	atEachRequest(t, (*rig).kill)
}

func TestLostResponseAtEachRequest(t *testing.T) {
	atEachRequest(t, func(_ *rig, serve func() error) error {
		_ = serve()
		return errors.New("connection reset")
	})
}

func TestOtherCopyWorksAtEachRequest(t *testing.T) {
	atEachRequest(t, func(r *rig, serve func() error) error {
		other := r.open()
		for range 2 {
			r.now = r.now.Add(2 * retention)
			r.appendRows(other, 1)
			must(t, r.keepUp(other))
		}
		return serve()
	})
}
