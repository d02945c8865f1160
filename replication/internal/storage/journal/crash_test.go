package journal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

func seeds(quick, long uint64) uint64 {
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		return long
	}
	return quick
}

// Whatever is done to the files, and wherever the power is cut, they keep the contract of vfs.
func TestCrashAtEveryPoint(t *testing.T) {
	cases, laps := 0, uint64(0)
	for seed := range seeds(3, 20) {
		r := newRig(t, seed, smallRing)
		for step := range 80 {
			before := r.snapshot()
			for _, w := range r.disk.Wrecks(2, func() { must(t, r.step()) }) {
				from := before
				if cases++; w.Done {
					from = r.model
				}
				requireReplayed(t, fmt.Sprintf("seed %d, step %d, %s", seed, step, w.Where), w.Disk, from, r.model)
			}
		}
		laps += r.journal.ring.next.Load() / smallRing
		for _, w := range r.disk.Wrecks(2, func() { must(t, r.journal.Close()) }) {
			requireReplayed(t, fmt.Sprintf("seed %d, closing, %s", seed, w.Where), w.Disk, r.model, r.model)
		}
	}
	if laps == 0 {
		t.Error("the ring never wrapped")
	}
	t.Attr("cases", fmt.Sprint(cases, " crash: journal"))
}

// A crash must not keep the node.json that announces a journal, and lose the journal's name. Few
// mixtures of the unsynced changes would, so this draws many.
func TestCrashInTheFirstCommit(t *testing.T) {
	r := newRig(t, 1, smallRing)
	for i := 0; !r.journal.config.Node.State().Journal; i++ {
		before := r.snapshot()
		for _, w := range r.disk.Wrecks(100, func() { must(t, r.append(i%testFiles, 100)) }) {
			requireReplayed(t, w.Where, w.Disk, before, r.model)
		}
	}
}

func TestCrashInAReplay(t *testing.T) {
	r := busyRig(t, 1, smallRing)
	disk := r.crashed()
	if compare(disk, r.model, r.model) == nil {
		t.Fatal("the files need no replay")
	}
	wrecks := disk.Wrecks(2, func() { must(t, replay(disk)) })
	for _, w := range wrecks {
		requireReplayed(t, w.Where, w.Disk, r.model, r.model)
	}
	t.Attr("cases", fmt.Sprint(len(wrecks), " crash: journal"))
}

// A crash may bring the removed journal back, which must not undo what was written since.
func TestReplayedJournalSaysNothing(t *testing.T) {
	r := busyRig(t, 1, smallRing)
	disk := r.crashed()
	disk.Inject(crashfs.Fault{Op: crashfs.OpRemove, PathEnds: "/journal"})
	if err := replay(disk); !errors.Is(err, crashfs.ErrInjected) {
		t.Fatal(err)
	}
	r.model[nameOf(0)] = r.random(300)
	must(t, vfs.WriteFile(disk, nameOf(0), r.model[nameOf(0)]))
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	requireReplayed(t, "the second start", disk, r.model, r.model)
}

// The process exits after a failed write or sync, and its successor finds what the kernel has given
// up in the page cache.
func TestEveryFailedCall(t *testing.T) {
	cases := 0
	for seed := range seeds(1, 6) {
		for _, op := range []crashfs.Op{crashfs.OpSync, crashfs.OpWrite} {
			for nth, failed := 1, true; failed; nth++ {
				r := busyRig(t, seed, smallRing)
				r.disk.Inject(crashfs.Fault{Op: op, Nth: nth})
				before := r.snapshot()
				failed = false
				for step := 0; step < 50 && !failed; step++ {
					before = r.snapshot()
					failed = r.step() != nil
				}
				_ = r.journal.Close() // as Host.Close does
				_ = r.journal.config.Node.Close()
				requireReplayed(t, fmt.Sprintf("seed %d, %v %d", seed, op, nth), r.disk, before, r.model)
				cases++
			}
		}
	}
	t.Attr("cases", fmt.Sprint(cases, " failed calls: journal"))
}

// No flipped bit, zeroed sector or lost end passes in silence, and none makes a replay write over a
// file that was released.
func TestCorruptJournal(t *testing.T) {
	r := busyRig(t, 1, smallRing)
	must(t, r.append(1, 1200))
	r.model[nameOf(0)] = r.random(300)
	must(t, vfs.WriteFile(r.fsys, nameOf(0), r.model[nameOf(0)]))
	const path = dataDir + "/journal"
	used := int64(r.journal.ring.next.Load())
	damages := map[string]func(*crashfs.FS) error{
		"missing": func(d *crashfs.FS) error { return errors.Join(d.Remove(path), d.SyncDir(dataDir)) },
		"empty":   func(d *crashfs.FS) error { return vfs.WriteFile(d, path, nil) },
		"header":  func(d *crashfs.FS) error { return d.FlipBit(path, 8*20) },
	}
	for n := range used {
		at := headerBytes + n*sectorBytes
		damages[fmt.Sprint("a bit of sector ", n)] = func(d *crashfs.FS) error { return d.FlipBit(path, 8*(at+n*37)) }
		damages[fmt.Sprint("zeros in sector ", n)] = func(d *crashfs.FS) error { return d.Corrupt(path, at, make([]byte, sectorBytes)) }
		for _, fill := range []byte{0, 0xa5} {
			damages[fmt.Sprint(fill, " from sector ", n)] = func(d *crashfs.FS) error {
				return d.Corrupt(path, at, bytes.Repeat([]byte{fill}, int(used-n)*sectorBytes))
			}
		}
		damages[fmt.Sprint("truncated at sector ", n)] = func(d *crashfs.FS) error {
			file, err := vfs.ReadFile(d, path, 1<<20)
			must(t, err)
			return vfs.WriteFile(d, path, file[:at])
		}
	}
	for what, damage := range damages {
		disk := r.crashed()
		must(t, damage(disk))
		if found, _ := Audit(disk, dataDir); len(found.Findings) != 1 {
			t.Errorf("%s: the audit finds %v", what, found.Findings)
		}
		corrupt, _ := vfs.ReadFile(disk, path, 1<<20)
		wrecks := []crashfs.Wreck{{Disk: disk}}
		if what == "header" {
			wrecks = disk.Wrecks(1, func() { must(t, replay(disk)) })
		}
		for _, w := range wrecks {
			must(t, replay(w.Disk))
			w.Disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
			released := contents{nameOf(0): r.model[nameOf(0)]}
			if what == fmt.Sprint("a bit of sector ", used-1) {
				released = r.model // only the second release is lost
			}
			if err := compare(w.Disk, released, released); err != nil || markedLost(w.Disk) != testFiles {
				t.Fatalf("%s, %s: %v, %d replicas on probation", what, w.Where, err, markedLost(w.Disk))
			}
			kept, _ := w.Disk.List(dataDir + "/quarantine")
			if what != "missing" && !slices.ContainsFunc(kept, func(name string) bool {
				content, err := vfs.ReadFile(w.Disk, dataDir+"/quarantine/"+name, 1<<20)
				return err == nil && bytes.Equal(content, corrupt)
			}) {
				t.Errorf("%s, %s: no copy was kept", what, w.Where)
			}
		}
	}
}

// The kernel tells a checkpoint, and not the log, that it could not write a file. If that log
// acknowledges before it syncs, no journal has its last frames.
func TestFailedSyncOfUnsyncedFrames(t *testing.T) {
	for limit, want := range map[int64]int{segment.MinRoundLimit: 0, segment.NoRoundLimit: 1} {
		r := busyRig(t, 1, 0)
		header := segment.FileHeader{BaseIndex: 1, RoundLimit: limit}
		must(t, vfs.WriteFile(r.disk, filepath.Join(filepath.Dir(nameOf(0)), segment.HeaderName(0)), header.Encode()))
		must(t, r.write(0, r.ends[0], 100))
		r.disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: nameOf(0)})
		if err := r.journal.checkpoint(); err == nil || r.fatal == nil || markedLost(r.disk) != want {
			t.Errorf("round limit %d: %v, %d replicas on probation", limit, err, markedLost(r.disk))
		}
	}
}

// A volume that is mounted at DATA/topics has a directory that the broker may not read.
func TestLostJournalBesideAForeignDirectory(t *testing.T) {
	disk := busyRig(t, 1, 0).crashed()
	must(t, errors.Join(disk.Remove(dataDir+"/journal"), disk.MkdirAll(dataDir+"/topics/lost+found")))
	disk.Inject(crashfs.Fault{Op: crashfs.OpList, PathEnds: "lost+found", Err: os.ErrPermission, Repeat: true})
	if err := replay(disk); err != nil || markedLost(disk) != testFiles {
		t.Errorf("%v, %d replicas on probation", err, markedLost(disk))
	}
}
