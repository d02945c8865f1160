package vfs_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/segment/vfs"
)

// TestNoSpace writes to a device that is always full.
func TestNoSpace(t *testing.T) {
	file, err := vfs.OS().Open("/dev/full")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for name, write := range map[string]func() (int, error){
		"WriteAt":  func() (int, error) { return file.WriteAt([]byte("x"), 0) },
		"WritevAt": func() (int, error) { return file.WritevAt([][]byte{[]byte("x"), []byte("y")}, 0) },
	} {
		n, err := write()
		if n != 0 || !errors.Is(err, vfs.ErrNoSpace) || !errors.Is(err, unix.ENOSPC) {
			t.Errorf("%s = %d, %v", name, n, err)
		}
	}
}

// TestPreallocateReserves checks that space is taken, not only the length set.
func TestPreallocateReserves(t *testing.T) {
	name := t.TempDir() + "/a"
	file, err := vfs.OS().Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Preallocate(0, 1<<20); err != nil {
		t.Fatal(err)
	}
	var stat unix.Stat_t
	if err := unix.Stat(name, &stat); err != nil {
		t.Fatal(err)
	}
	if stat.Size != 1<<20 || stat.Blocks*512 < 1<<20 {
		t.Errorf("%d bytes, %d allocated", stat.Size, stat.Blocks*512)
	}
}

// TestWithoutDescriptors: a file that was not made is a lack that passes, as one of space.
// A sync of names comes after a change, so it waits until there is a descriptor: its error
// would be that of a failed sync, after which the process ends.
func TestWithoutDescriptors(t *testing.T) {
	dir := t.TempDir()
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 0, Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	synced := make(chan error, 1)
	go func() { synced <- vfs.OS().SyncDir(dir) }()
	var syncErr error
	early := false
	select {
	case syncErr = <-synced:
		early = true
	case <-time.After(50 * time.Millisecond): // it has asked by then, or asks later
	}
	_, createErr := vfs.OS().Create(dir + "/a")
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(createErr, vfs.ErrNoSpace) || !errors.Is(createErr, unix.EMFILE) {
		t.Errorf("Create: %v", createErr)
	}
	if !early {
		syncErr = <-synced
	}
	if early || syncErr != nil {
		t.Errorf("SyncDir: %v, without a descriptor: %v", syncErr, early)
	}
}

// TestSyncsReachTheKernel syncs what Linux cannot: only the system call gives that error.
// No test on the crashing file system would miss it.
func TestSyncsReachTheKernel(t *testing.T) {
	file, err := vfs.OS().Open("/dev/full")
	noError(t, err)
	defer file.Close()
	if err := file.Sync(); !errors.Is(err, unix.EINVAL) {
		t.Errorf("Sync of a device: %v", err)
	}
	if err := vfs.OS().SyncDir("/dev/full"); !errors.Is(err, unix.EINVAL) {
		t.Errorf("SyncDir of a device: %v", err)
	}
}

func TestUnsupportedSyncSaysWhatToDo(t *testing.T) {
	err := vfs.OS().SyncDir("/dev/full")
	if err == nil || !strings.Contains(err.Error(), "use one such as") {
		t.Errorf("SyncDir of a device: %v", err)
	}
}
