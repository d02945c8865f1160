package log

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// torture is set by make storage-torture, for runs that take too long for make test.
var torture = os.Getenv("MILLRACE_TORTURE") != ""

// depth is a number of draws: that of make test, or that of make storage-torture.
func depth(short, full int64) int64 {
	if torture {
		return full
	}
	return short
}

// cases is a counter for the cases of a class. Package internal/testing/lab/torture adds them up, and has
// the minimum of each class.
func cases(t *testing.T, class string) *int {
	n := new(int)
	t.Cleanup(func() { t.Attr("cases", fmt.Sprintf("%d %s", *n, class)) })
	return n
}

// crashPoints runs something, and returns copies of the disk, with all that is not synced:
// before each change, and at the end.
func crashPoints(disk *crashfs.FS, run func() error) (points []*crashfs.FS, err error) {
	fault := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Repeat: true, Do: func() { points = append(points, disk.Clone(0)) }})
	defer fault.Remove()
	err = run()
	return append(points, disk.Clone(0)), err
}

// wreck is what a crash has left.
type wreck struct {
	disk   *crashfs.FS
	killed bool // the process died, the machine did not
	done   bool // the operation had returned
	where  string
}

// wrecker makes wrecks. Most power cuts leave what another one has left, and are dropped:
// that makes it cheap to draw enough of them to meet the rare mixtures.
type wrecker struct {
	draws int64
	seed  int64
	seen  map[string]bool
}

func newWrecker(draws int64) *wrecker { return &wrecker{draws: draws, seen: map[string]bool{}} }

// powerCuts are the new ones of those that keep nothing of what is not synced, all of it,
// and drawn sectors, lengths and names.
func (w *wrecker) powerCuts(t *testing.T, point *crashfs.FS, done bool, where string) (found []wreck) {
	for draw := range 2 + w.draws {
		w.seed++
		disk := point.Clone(w.seed)
		disk.Crash(crashfs.CrashOptions{Keep: []crashfs.Keep{crashfs.KeepNothing, crashfs.KeepEverything, crashfs.KeepRandom}[min(draw, 2)]})
		sum := sha256.New()
		inventory(t, sum, disk, "/")
		if key := fmt.Sprintf("%x %v", sum.Sum(nil), done); !w.seen[key] {
			w.seen[key] = true
			found = append(found, wreck{disk: disk, done: done, where: fmt.Sprintf("%s, power cut %d", where, draw)})
		}
	}
	return found
}

// wrecks are what the end of the process, and power cuts, leave at each crash point.
func (w *wrecker) wrecks(t *testing.T, disk *crashfs.FS, run func() error) (found []wreck) {
	points, err := crashPoints(disk, run)
	must(t, err)
	for i, point := range points {
		done, where := i == len(points)-1, fmt.Sprintf("after %d changes of %d", i, len(points)-1)
		found = append(found, w.powerCuts(t, point, done, where)...)
		found = append(found, wreck{disk: point, killed: true, done: done, where: where + ", killed"})
	}
	return found
}

// inRecovery are what power cuts leave at each crash point of the start on a wreck.
func (w *wrecker) inRecovery(t *testing.T, op *operation, first wreck) (found []wreck) {
	first.disk = first.disk.Clone(0)
	var l *Log
	points, err := crashPoints(first.disk, func() (err error) {
		l, err = Open(op.options(first))
		return err
	})
	if err == nil { // else it is for the check of the first wreck to say whether it may fail
		must(t, l.Close())
	}
	for i, point := range points {
		found = append(found, w.powerCuts(t, point, first.done, fmt.Sprintf("%s, then after %d changes of the start", first.where, i))...)
	}
	return found
}

// inventory writes the names and checksums of all that is in a folder.
func inventory(t *testing.T, to io.Writer, fsys vfs.FS, dir string) {
	all, err := fsys.List(dir)
	must(t, err)
	for _, name := range all {
		name = path.Join(dir, name)
		info, err := fsys.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if info.IsDir() {
			fmt.Fprintln(to, name)
			inventory(t, to, fsys, name)
			continue
		}
		data, err := vfs.ReadFile(fsys, name, info.Size())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(to, name, len(data), crc32.ChecksumIEEE(data))
	}
}

// operation is something that changes files, ready to run, and what a crash in it may leave.
type operation struct {
	run func() error
	// before and after are the entries, from the first that ever was. A crash leaves a prefix
	// of one of them, of at least so many entries; once run has returned, all of after.
	before, after []stored
	least         int
	// mayLoseBefore and mayLoseAfter say that appends are not synced, until run has returned
	// and from then on: a power cut may take them, if Open says so.
	mayLoseBefore, mayLoseAfter bool
	// booted says that it is the first start since the machine went down: until it has
	// returned, the next must not be told that the boot is the same (Options.SameBoot).
	booted bool
	// creates says that there is no replica before.
	creates bool
	// quarantine is Options.Quarantine for the start on a wreck.
	quarantine string
	// first looks at a wreck before the start, and may change it; may be nil.
	first func(wreck) error
	// also is what else must be true of the log that a start finds; may be nil.
	also func(l *Log, done bool) error
	// judge takes the place of all that for a log that is no list of entries; may be nil.
	judge func(l *Log, done bool) error
}

// options are those of the start on a wreck.
func (op *operation) options(w wreck) Options {
	o := smallOptions(w.disk.Mount())
	o.Quarantine = op.quarantine
	o.Identity, o.SameBoot = Identity{}, w.killed && (w.done || !op.booted)
	return o
}

// check starts on a wreck. What it finds must be allowed, and a log that can go on: it is
// there after an append and another power cut.
func (op *operation) check(t *testing.T, w wreck) error {
	if op.first != nil {
		if err := op.first(w); err != nil {
			return err
		}
	}
	o := op.options(w)
	l, err := Open(o)
	if op.creates && !w.done && errors.Is(err, fs.ErrNotExist) {
		o.Identity = testIdentity
		l, err = Create(o)
	}
	if err != nil {
		return err
	}
	if op.judge != nil {
		return op.judge(l, w.done)
	}
	found, err := contents(l)
	if err != nil {
		return err
	}
	gone, last := int(l.FirstIndex()-1), int(l.LastIndex())
	within := func(list []stored) bool { return gone <= len(list) && isPrefix(found, list[gone:]) }
	if !within(op.after) && (w.done || !within(op.before)) {
		return fmt.Errorf("entries %d to %d are none of the allowed histories", gone+1, last)
	}
	least, mayLose := op.least, op.mayLoseBefore
	if w.done {
		least, mayLose = len(op.after), op.mayLoseAfter
	}
	if last < least && (!mayLose || w.killed || !l.Recovery().Lost) {
		return fmt.Errorf("%d entries of at least %d, recovery %+v", last, least, l.Recovery())
	}
	if op.also != nil {
		if err := op.also(l, w.done); err != nil {
			return err
		}
	}
	more, err := appendTo(l, batchOfRecords(9, 1, 700, 999, 0))
	if err != nil {
		return err
	}
	return powerCut(t, w.disk, l, o, append(found, more...))
}

// scenes prepare operations, by name.
type scenes map[string]func(*testing.T, *crashfs.FS) *operation

// enumerate checks every crash point of the operations of a class. For make storage-torture
// it also fails each of their syncs, and checks every crash point of the start that follows.
func enumerate(t *testing.T, class string, all scenes) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t.Run(name, func(t *testing.T) {
			disk := crashfs.New(1)
			op := all[name](t, disk)
			judge := func(count *int, wrecks []wreck) {
				for _, w := range wrecks {
					w.disk = w.disk.Clone(0)
					if err := op.check(t, w); err != nil {
						t.Fatalf("%s: %v", w.where, err)
					}
					*count++
				}
			}
			maker := newWrecker(depth(24, 200))
			wrecks := maker.wrecks(t, disk, op.run)
			judge(cases(t, "crash: "+class), wrecks)
			if !torture {
				return
			}
			failed := failedSyncs(t, all[name])
			judge(cases(t, "failed sync"), failed)
			maker.draws = 2
			count := cases(t, "second crash, in the start")
			for _, w := range append(wrecks, failed...) {
				judge(count, maker.inRecovery(t, op, w))
			}
		})
	}
}

// failedSyncs are what is left when the process ends for each sync of an operation in turn.
func failedSyncs(t *testing.T, prepare func(*testing.T, *crashfs.FS) *operation) (found []wreck) {
	for _, kind := range []crashfs.Op{crashfs.OpSync, crashfs.OpSyncDir} {
		for nth := 1; ; nth++ {
			disk := crashfs.New(1)
			op := prepare(t, disk)
			fault := disk.Inject(crashfs.Fault{Op: kind, Nth: nth, PathContains: testDir})
			err := op.run()
			if (err == nil) != (fault.Fired() == 0) {
				t.Fatalf("%v %d failed %d times: %v", kind, nth, fault.Fired(), err)
			}
			if err == nil {
				break
			}
			found = append(found, wreck{disk: disk, killed: true, where: fmt.Sprintf("%v %d failed", kind, nth)})
		}
	}
	return found
}
