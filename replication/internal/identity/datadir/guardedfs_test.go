package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// guardedDir is an open data directory on a guarded file system.
type guardedDir struct {
	*GuardedFS
	stops []error
}

func openGuarded(t *testing.T, fsys vfs.FS, dir string) *guardedDir {
	t.Helper()
	d := &guardedDir{}
	d.GuardedFS = Guard(fsys, dir, func(err error) { d.stops = append(d.stops, err) })
	node, err := Open(d.GuardedFS, dir, 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return d
}

func errorOf[T any](_ T, err error) error { return err }

// guardedCalls has a call of each method that must notice another directory.
var guardedCalls = map[string]func(fsys vfs.FS, dir string) error{
	"Create":       func(f vfs.FS, dir string) error { return errorOf(f.Create(dir + "/new")) },
	"Open":         func(f vfs.FS, dir string) error { return errorOf(f.Open(dir + "/node.json")) },
	"OpenReadOnly": func(f vfs.FS, dir string) error { return errorOf(f.OpenReadOnly(dir + "/node.json")) },
	"Rename":       func(f vfs.FS, dir string) error { return f.Rename(dir+"/node.json", dir+"/new") },
	"Remove":       func(f vfs.FS, dir string) error { return f.Remove(dir + "/node.json") },
	"RemoveAll":    func(f vfs.FS, dir string) error { return f.RemoveAll(dir + "/node.json") },
	"MkdirAll":     func(f vfs.FS, dir string) error { return f.MkdirAll(dir + "/new") },
	"List":         func(f vfs.FS, dir string) error { return errorOf(f.List(dir)) },
	"Stat":         func(f vfs.FS, dir string) error { return errorOf(f.Stat(dir + "/missing")) },
	"SyncDir":      func(f vfs.FS, dir string) error { return f.SyncDir(dir) },
	"Lock":         func(f vfs.FS, dir string) error { return errorOf(f.Lock(dir + "/new")) },
}

func TestGuardedFSRefusesAnotherDirectory(t *testing.T) {
	// Each change follows the move of the directory to old.
	changes := map[string]func(dir, old string) error{
		"moved away":         func(dir, old string) error { return nil },
		"an empty one":       func(dir, old string) error { return os.Mkdir(dir, 0o750) },
		"a file":             func(dir, old string) error { return os.WriteFile(dir, nil, 0o640) },
		"a copy of the same": func(dir, old string) error { return os.CopyFS(dir, os.DirFS(old)) },
	}
	for change, apply := range changes {
		for method, call := range guardedCalls {
			dir := filepath.Join(t.TempDir(), "data")
			d := openGuarded(t, unsynced{vfs.OS()}, dir)
			if err := errors.Join(os.Rename(dir, dir+".old"), apply(dir, dir+".old")); err != nil {
				t.Fatal(err)
			}
			before, _ := vfs.OS().List(dir)

			err := call(d, dir)

			after, _ := vfs.OS().List(dir)
			if !errors.Is(err, ErrChanged) || errors.Is(err, fs.ErrNotExist) || len(d.stops) != 1 {
				t.Errorf("%s, %s: got %v and %d stops, want ErrChanged and one stop", change, method, err, len(d.stops))
			}
			if !slices.Equal(before, after) {
				t.Errorf("%s, %s: the directory had %v, and now has %v", change, method, before, after)
			}
		}
	}
}

// unsynced saves the test the time of syncing directories.
type unsynced struct{ vfs.FS }

func (unsynced) SyncDir(string) error { return nil }

func TestGuardedFSStaysStoppedWhenTheDirectoryReturns(t *testing.T) {
	disk := crashfs.New(1).Mount()
	d := openGuarded(t, disk, "/data")
	if err := errors.Join(d.Check(), disk.Rename("/data", "/away")); err != nil {
		t.Fatal(err)
	}
	first := d.Check()
	if err := disk.Rename("/away", "/data"); err != nil {
		t.Fatal(err)
	}

	second := d.Check()
	if !errors.Is(first, ErrChanged) || !errors.Is(second, ErrChanged) || len(d.stops) != 1 {
		t.Errorf("got %v, then %v, and %d stops", first, second, len(d.stops))
	}
}

func TestGuardedFSFailsOneCallIfItCannotCheck(t *testing.T) {
	disk := crashfs.New(1)
	d := openGuarded(t, disk.Mount(), "/data")
	disk.Inject(crashfs.Fault{Op: crashfs.OpStat, PathEnds: "LOCK"})

	if err := d.MkdirAll("/data/new"); !errors.Is(err, crashfs.ErrInjected) {
		t.Errorf("the call whose check failed: %v", err)
	}
	if err := d.MkdirAll("/data/new"); err != nil || len(d.stops) != 0 {
		t.Errorf("the next call: %v, and %d stops", err, len(d.stops))
	}
}

func TestGuardedFSKeepsWhatTheFileSystemOffers(t *testing.T) {
	dir := t.TempDir()
	d := openGuarded(t, vfs.OS(), dir)
	if got, want := bootID(d.GuardedFS, dir), bootID(vfs.OS(), dir); got != want {
		t.Errorf("boot id %q, want %q", got, want)
	}

	file, err := d.Open(filepath.Join(dir, NodeFileName))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, ok := file.(vfs.Descriptor); !ok {
		t.Errorf("a %T has no descriptor", file)
	}

	volume, err := openGuarded(t, crashfs.New(1).Mount(), "/data").OpenVolume("/data")
	if err != nil {
		t.Fatalf("open a volume that can be synced as a whole: %v", err)
	}
	volume.Close()
	if _, err := Guard(unsynced{vfs.OS()}, dir, nil).OpenVolume(dir); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("open a volume that cannot: %v", err)
	}
}
