package log

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// heirOptions are smallOptions for the replica that takes the log over.
func heirOptions(fsys vfs.FS) Options {
	o := smallOptions(fsys)
	o.Identity.Incarnation = 0xbeef
	return o
}

// TestAdopt crashes at each change of the disk that Adopt makes, before or after it. The
// log then belongs to who it was or to the heir, whole, and Adopt can be called again.
func TestAdopt(t *testing.T) {
	for nth, fired := 1, true; fired; nth++ {
		fired = false
		for seed := range int64(6) {
			fired = crashInAdopt(t, nth, seed) || fired
		}
		if !fired && nth < 10 {
			t.Errorf("only %d changes", nth)
		}
	}
}

func crashInAdopt(t *testing.T, nth int, seed int64) (fired bool) {
	t.Helper()
	disk := crashfs.New(seed)
	l := create(t, smallOptions(disk.Mount()))
	var all []stored
	for i := range uint64(12) {
		all = append(all, mustAppend(t, l, batchOfRecords(3, 5, 300, i, 1000))...)
	}
	must(t, l.Close())
	crash := func() {
		disk.Crash(crashfs.CrashOptions{Keep: []crashfs.Keep{crashfs.KeepRandom, crashfs.KeepNothing, crashfs.KeepEverything}[seed%3]})
	}
	fault := crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: crash}
	if seed >= 3 {
		fault.Do, fault.After = nil, crash
	}
	injected := disk.Inject(fault)
	err := Adopt(smallOptions(disk.Mount()), 0xbeef)
	fired = injected.Fired() > 0
	injected.Remove()
	if where := fmt.Sprintf("change %d, seed %d", nth, seed); fired != errors.Is(err, crashfs.ErrCrashed) || !fired && err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	identity, err := ReadIdentity(disk.Mount(), testDir)
	must(t, err)
	if identity.Incarnation == testIdentity.Incarnation {
		if !fired {
			t.Fatal("the log was not adopted")
		}
		must(t, checkAdopted(smallOptions(disk.Mount()), all))
		must(t, Adopt(smallOptions(disk.Mount()), 0xbeef))
	}
	must(t, checkAdopted(heirOptions(disk.Mount()), all))
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	must(t, checkAdopted(heirOptions(disk.Mount()), all))
	if _, err := Open(smallOptions(disk.Mount())); err == nil {
		t.Fatal("the log opens for who it was")
	}
	return fired
}

func checkAdopted(o Options, all []stored) error {
	l, err := Open(o)
	if err != nil {
		return err
	}
	return errors.Join(checkInvariants(l, all), l.Close())
}

func TestAdoptRefuses(t *testing.T) {
	disk := crashfs.New(1)
	must(t, create(t, smallOptions(disk)).Close())
	if err := Adopt(heirOptions(disk), 0xcafe); err == nil {
		t.Error("the log of another replica was adopted")
	}
	must(t, checkAdopted(smallOptions(disk), nil))
}
