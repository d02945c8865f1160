package log

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// copyOfLog returns the contents of the log's files by name.
func copyOfLog(t *testing.T, fsys vfs.FS) map[string][]byte {
	files := map[string][]byte{}
	for _, name := range names(t, fsys, "") {
		files[name] = readFile(t, fsys, name)
	}
	return files
}

// addLeftovers adds the files of an earlier copy that the log no longer has, and returns their frames.
func addLeftovers(t *testing.T, fsys vfs.FS, earlier map[string][]byte) (frames [][]byte) {
	now := copyOfLog(t, fsys)
	for name, content := range earlier {
		if _, exists := now[name]; exists {
			continue
		}
		must(t, vfs.WriteFile(fsys, filepath.Join(testDir, name), content))
		if filepath.Ext(name) == ".log" {
			frames = append(frames, content)
		}
	}

	if len(frames) == 0 {
		t.Fatal("no segment is left over")
	}
	return frames
}

// quarantine is not the default one, in which checkInvariants allows nothing.
var quarantine = filepath.Join(testDir, "leftovers")

// isSetAside reports whether a directory of the quarantine has a file with that content.
func isSetAside(fsys vfs.FS, content []byte) bool {
	dirs, _ := fsys.List(quarantine)
	for _, dir := range dirs {
		files, _ := fsys.List(filepath.Join(quarantine, dir))
		for _, name := range files {
			kept, _ := vfs.ReadFile(fsys, filepath.Join(quarantine, dir, name), 1<<30)
			if string(kept) == string(content) {
				return true
			}
		}
	}
	return false
}

// copiedTwice is the scene of a start on a directory that was copied before and after an operation.
func copiedTwice(between func(*testing.T, *crashfs.FS) *operation) func(*testing.T, *crashfs.FS) *operation {
	return func(t *testing.T, disk *crashfs.FS) *operation {
		op := between(t, disk)
		earlier := copyOfLog(t, disk)
		must(t, op.run())
		disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
		listed := len(names(t, disk, ".log"))
		leftovers := addLeftovers(t, disk, earlier)
		must(t, makeDirs(disk, quarantine)) // no sync of a directory's name fails

		// A leftover that came back could take the place of a later segment with its name.
		op.first = func(w wreck) error {
			if files := names(t, w.disk, ".log"); w.done && len(files) > listed {
				return fmt.Errorf("a leftover has come back: %v", files)
			}
			return nil
		}
		op.before, op.least, op.booted = op.after, len(op.after), true
		op.also = func(l *Log, _ bool) error {
			if files := names(t, l.options.FS, ".log"); len(files) != len(l.segments) {
				return fmt.Errorf("%d segments have the files %v", len(l.segments), files)
			}
			for _, frames := range leftovers {
				if !isSetAside(l.options.FS, frames) {
					return errors.New("a leftover is not in the quarantine")
				}
			}
			return nil
		}

		op.quarantine = quarantine
		o := smallOptions(disk.Mount())
		o.Quarantine = quarantine
		return op.opens(o, nil)
	}
}

func TestCrashInSettingLeftoversAside(t *testing.T) {
	enumerate(t, "leftovers", scenes{
		"trimmed": copiedTwice(func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := trimming(t, smallOptions(disk.Mount()))
			op.run = func() error { return errors.Join(applyAll(l), l.Reclaim()) }
			return op
		}),
		"truncated": copiedTwice(func(t *testing.T, disk *crashfs.FS) *operation {
			l, op := filled(t, smallOptions(disk.Mount()), 13)
			op.appends(t, l, 1, sized(2, 1900, 1900, 1900, 1900, 1900)...)
			return op
		}),
	})
}

// The older copy was written over the newer one, so the log lacks what the unlisted segments hold.
func TestUnlistedSegmentThatContinuesTheLogIsCorruption(t *testing.T) {
	disk := crashfs.New(1)
	l, _ := filled(t, smallOptions(disk.Mount()), 2)
	older := copyOfLog(t, disk)
	mustAppend(t, l, sized(1, 1900, 1900, 1900, 1900)...)
	must(t, l.Close())
	for name, content := range older {
		must(t, vfs.WriteFile(disk, filepath.Join(testDir, name), content))
	}

	_, err := Open(smallOptions(disk.Mount()))
	corrupt, found := errors.AsType[*CorruptionError](err)
	if !found || corrupt.File != segment.LogName(4) {
		t.Errorf("Open says %v", err)
	}
}
