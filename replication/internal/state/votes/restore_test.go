package votes

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// TestRestoredFile: whatever somebody does to the file under a running process, a look
// at it makes it whole, with all that was promised before and since, over a power cut too.
func TestRestoredFile(t *testing.T) {
	for name, spoil := range map[string]func(disk *crashfs.FS) error{
		"nothing": func(*crashfs.FS) error { return nil },
		"removed": func(disk *crashfs.FS) error { return disk.Remove(votesPath) },
		"an older copy in its place": func(disk *crashfs.FS) error {
			data, err := vfs.ReadFile(disk, votesPath+".copy", maxFileSize)
			return errors.Join(err, disk.Remove(votesPath), vfs.WriteFile(disk, votesPath, data))
		},
		"cut": func(disk *crashfs.FS) error {
			file, err := disk.Open(votesPath)
			return errors.Join(err, file.Truncate(0), file.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := testDisk(t, 1)
			v := openFile(t, disk)
			must(t, v.Register(testGroup(1), 7))
			g := v.Group(testGroup(1))
			data, err := vfs.ReadFile(disk, votesPath, maxFileSize)
			must(t, err, vfs.WriteFile(disk, votesPath+".copy", data), vote(g, 3, "node/a"))
			must(t, spoil(disk), vote(g, 4, "node/b"))
			if restored, err := v.Restore(); err != nil || restored != (name != "nothing") {
				t.Errorf("restored: %v, %v", restored, err)
			}
			must(t, vote(g, 5, "node/c"))
			if restored, err := v.Restore(); err != nil || restored {
				t.Errorf("restored once more: %v, %v", restored, err)
			}
			disk.Crash(crashfs.CrashOptions{})
			again := openFile(t, disk)
			if got, want := stored(t, again.Group(testGroup(1))), (groupState{voteTerm: 5, voteCandidate: "node/c"}); got != want {
				t.Errorf("after a crash %+v, want %+v", got, want)
			}
		})
	}
}

// TestRestoreIsTriedAgain: a file that cannot be written anew leaves the process as it
// was; nothing is durable any more after a failed sync, and later calls say so.
func TestRestoreIsTriedAgain(t *testing.T) {
	disk := testDisk(t, 1)
	v := openFile(t, disk)
	must(t, v.Register(testGroup(1), 7), disk.Remove(votesPath))
	fault := disk.Inject(crashfs.Fault{Op: crashfs.OpCreate, Err: fs.ErrPermission, Repeat: true})
	if restored, err := v.Restore(); restored || !errors.Is(err, fs.ErrPermission) || errors.Is(err, ErrFailed) {
		t.Errorf("restored: %v, %v", restored, err)
	}
	must(t, v.Register(testGroup(2), 8))
	fault.Remove()
	disk.Inject(crashfs.Fault{Op: crashfs.OpSyncDir, Err: fs.ErrInvalid})
	if restored, err := v.Restore(); restored || !errors.Is(err, ErrFailed) {
		t.Errorf("restored: %v, %v", restored, err)
	}
	if err := v.Register(testGroup(3), 9); !errors.Is(err, ErrFailed) {
		t.Errorf("after a name that is not durable: %v", err)
	}
	if _, err := v.Restore(); !errors.Is(err, ErrFailed) {
		t.Errorf("after a name that is not durable: %v", err)
	}
	must(t, v.Close())
}
