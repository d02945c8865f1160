package log

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Recovery makes up for a lost index, and a copy of a seed for lost files, so no entry is
// missed where their syncs are. These tests see that the work is not to be done again.

// afterPowerCut is a copy of a disk with exactly what was synced.
func afterPowerCut(disk *crashfs.FS) *crashfs.FS {
	left := disk.Clone(0)
	left.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	return left
}

// indexIsDurable fails the test where a power cut would change the first segment's index.
func indexIsDurable(t *testing.T, disk *crashfs.FS) {
	t.Helper()
	name := segment.IndexName(0)
	if now, left := readFile(t, disk, name), readFile(t, afterPowerCut(disk), name); !bytes.Equal(now, left) {
		t.Errorf("the index has %d bytes, and %d or others after a power cut", len(now), len(left))
	}
}

// TestIndexIsDurable: behind a checkpoint, a seal and a seed, so that a start need not read
// the segment from its first frame.
func TestIndexIsDurable(t *testing.T) {
	disk := crashfs.New(1)
	l, _ := filled(t, smallOptions(disk), 3)
	must(t, errors.Join(applyAll(l), l.WriteCheckpoint()))
	indexIsDurable(t, disk)
	must(t, l.Close())

	disk = crashfs.New(1)
	l, _ = filled(t, smallOptions(disk), 5)
	defer l.Close()
	indexIsDurable(t, disk)

	disk = crashfs.New(1)
	must(t, applyAll(l))
	must(t, copySeed(replicaOptions(disk), openSeed(t, l, 0), 3000))
	indexIsDurable(t, disk)
}

// TestRepairedIndexIsDurable: what was bad does not come back, also after a clean stop, when
// the start syncs nothing else.
func TestRepairedIndexIsDurable(t *testing.T) {
	for name, tt := range map[string]struct {
		entries int
		harm    func(*crashfs.FS, string) error
	}{
		"of a sealed segment": {5, flip(3)},
		"of the last":         {1, flip(3)},
		"with a bad entry": {1, func(d *crashfs.FS, path string) error {
			return vfs.WriteFile(d, path, append(readFile(t, d, segment.IndexName(0)), make([]byte, 32)...))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			disk := crashfs.New(1)
			o := smallOptions(disk)
			l, _ := filled(t, o, tt.entries)
			must(t, l.Close())
			must(t, tt.harm(disk, testDir+"/"+segment.IndexName(0)))
			o.CleanStop = true
			l = open(t, o)
			defer l.Close()
			indexIsDurable(t, disk)
		})
	}
}

// copyUpTo goes on with the copy of a seed until a place in it is reached or passed.
func copyUpTo(disk *crashfs.FS, source *SeedSource, file int, at int64) (kept int64, err error) {
	s, err := OpenStaging(replicaOptions(disk), *source.Seed())
	if err != nil {
		return 0, err
	}
	for err == nil && (s.file < file || s.file == file && s.at < at) {
		_, err = copyNext(s, source, 64<<10)
	}
	return s.Kept(), errors.Join(err, s.Close())
}

// TestStagedSegmentIsDurable: one that is complete is not copied again after a power cut,
// also where it took a second process, since the sync of its header's name had failed.
func TestStagedSegmentIsDurable(t *testing.T) {
	l, _ := sourceLog(t)
	source := openSeed(t, l, 0)
	files := source.Seed().Files
	for _, fails := range []bool{false, true} {
		disk := crashfs.New(1)
		if fails {
			disk.Inject(crashfs.Fault{Op: crashfs.OpSyncDir, PathContains: stagingName, Nth: 2})
			if _, err := copyUpTo(disk, source, 2, 0); err == nil {
				t.Fatal("no sync has failed")
			}
		}
		_, err := copyUpTo(disk, source, 2, 0)
		must(t, err)
		if kept, err := copyUpTo(afterPowerCut(disk), source, 0, 0); err != nil || kept != files[0].Size+files[1].Size {
			t.Errorf("a sync failed: %v; %d bytes are kept, %v", fails, kept, err)
		}
	}
}

// TestStagedFramesAreDurable: those of a large segment are synced on the way, and when a
// copy is gone on with, so that no sync has more than stagingSync to write.
func TestStagedFramesAreDurable(t *testing.T) {
	const frame = stagingSync / 8
	o := smallOptions(crashfs.New(1))
	o.SegmentBytes = 12 * frame
	l := create(t, o)
	defer l.Close()
	mustAppend(t, l, sized(1, slices.Repeat([]int{frame}, 12)...)...)
	must(t, applyAll(l))
	source, disk := openSeed(t, l, 0), crashfs.New(2)
	for _, step := range []struct{ upTo, synced int64 }{{10 * frame, stagingSync}, {0, 9 * frame}} {
		_, err := copyUpTo(disk, source, 1, step.upTo)
		must(t, err)
		must(t, disk.SyncDir(testDir+"/"+stagingName)) // as the journal does, sooner or later
		if n := len(readFile(t, afterPowerCut(disk), stagingName+"/"+segment.LogName(0))); int64(n) < step.synced {
			t.Errorf("%d bytes are on the disk, must be %d", n, step.synced)
		}
	}
}

// TestMarkOfALostEndIsDurable opens a log whose other files need no sync. Without the mark, the
// replica would vote after the next power cut as if it had all its entries.
func TestMarkOfALostEndIsDurable(t *testing.T) {
	for _, isSynced := range []bool{false, true} {
		disk := crashfs.New(1)
		o := smallOptions(disk)
		l, _ := filled(t, o, 1)
		must(t, l.Close())
		must(t, placeEmpty(disk, testDir+"/"+lostName))

		o.Durable = func(string) bool { return true }
		o.Synced = isSynced
		l = open(t, o)

		_, err := afterPowerCut(disk).Stat(testDir + "/" + lostName)
		must(t, errors.Join(err, l.Close()))
	}
}
