package vfs_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// TestScheduledSyncIsDurable cuts the power while many files are written to and synced
// together: what Sync has returned for is there, in each of them.
func TestScheduledSyncIsDurable(t *testing.T) {
	for seed := range int64(50) {
		synctest.Test(t, func(t *testing.T) { crashCrowd(t, seed) })
	}
}

func crashCrowd(t *testing.T, seed int64) {
	const writers = 100
	disk := crashfs.New(seed)
	if err := disk.MkdirAll("logs"); err != nil {
		t.Fatal(err)
	}
	name := func(i int) string { return fmt.Sprintf("logs/%d", i) }
	for i := range writers {
		if err := vfs.WriteFile(disk, name(i), make([]byte, 8)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(disk.SyncDir("logs"), disk.SyncDir("")); err != nil {
		t.Fatal(err)
	}
	disk.Inject(crashfs.Fault{Op: crashfs.OpSync, Repeat: true, Do: func() { time.Sleep(time.Millisecond) }})
	trace := disk.Trace()
	scheduled, err := vfs.Schedule(disk.Mount(), "logs")
	if err != nil {
		t.Fatal(err)
	}
	var wait sync.WaitGroup
	var synced [writers]uint64
	for i := range writers {
		wait.Go(func() {
			file, err := scheduled.Open(name(i))
			for next := uint64(1); err == nil; next++ {
				if _, err = file.WriteAt(binary.BigEndian.AppendUint64(nil, next), 0); err == nil {
					err = file.Sync()
				}
				if err == nil {
					synced[i] = next
				}
			}
			if !errors.Is(err, crashfs.ErrCrashed) {
				t.Error(err)
			}
		})
	}
	time.Sleep(10*time.Millisecond + time.Duration(seed)*100*time.Microsecond)
	disk.Crash(crashfs.CrashOptions{})
	wait.Wait()
	volumes := 0
	for _, e := range trace.Stop() {
		if e.Op == crashfs.OpSync && e.Path == "logs" && e.Err == nil {
			volumes++
		}
	}
	if volumes == 0 {
		t.Error("no sync of the volume: nothing was tested")
	}
	for i := range writers {
		data, err := vfs.ReadFile(disk, name(i), 8)
		if err != nil {
			t.Fatal(err)
		}
		if got := binary.BigEndian.Uint64(data); got < synced[i] {
			t.Errorf("seed %d, file %d: %d was synced, %d is there", seed, i, synced[i], got)
		}
	}
}

// TestFailedVolumeHidesNoLostWrite: a sync of the volume loses a write to a file that asks for
// its own sync only later, among many others. That one must fail, and no other.
func TestFailedVolumeHidesNoLostWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crashfs.New(1)
		noError(t, disk.MkdirAll("logs"))
		noError(t, disk.SyncDir(""))
		scheduled, err := vfs.Schedule(disk.Mount(), "logs")
		noError(t, err)
		name := func(i int) string { return fmt.Sprintf("logs/%d", i) }
		files := make([]vfs.File, 200)
		for i := range files {
			noError(t, vfs.WriteFile(disk, name(i), []byte("old")))
			files[i], err = scheduled.Open(name(i))
			noError(t, err)
		}
		const lost = 170
		_, err = files[lost].WriteAt([]byte("new"), 0)
		noError(t, err)
		slow := func() { time.Sleep(time.Millisecond) }
		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "logs/", Repeat: true, Do: slow})
		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: "logs"})
		for first := 0; first < len(files); first += 100 {
			var wait sync.WaitGroup
			for i := first; i < first+100; i++ {
				wait.Go(func() {
					if err := files[i].Sync(); (err != nil) != (i == lost) {
						t.Errorf("file %d: %v", i, err)
					}
				})
				synctest.Wait()
			}
			wait.Wait()
		}
	})
}

// TestSyncBesideAHangingVolumeIsDurable cuts the power after all calls have given up on the sync of the volume.
func TestSyncBesideAHangingVolumeIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files = 100
		name := func(i int) string { return fmt.Sprintf("logs/%d", i) }

		disk := crashfs.New(1)
		if err := errors.Join(disk.MkdirAll("logs"), disk.SyncDir("")); err != nil {
			t.Fatal(err)
		}
		scheduled, err := vfs.Schedule(disk.Mount(), "logs")
		if err != nil {
			t.Fatal(err)
		}

		hang := disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: "logs", Stall: make(chan struct{})})
		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, Repeat: true, Do: func() { time.Sleep(time.Millisecond) }})

		var writers sync.WaitGroup
		for i := range files {
			writers.Go(func() {
				if err := vfs.WriteFile(scheduled, name(i), []byte("kept")); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})

		if hang.Fired() == 0 {
			t.Error("no sync of the volume: nothing was tested")
		}
		for i := range files {
			data, err := vfs.ReadFile(disk, name(i), 8)
			if string(data) != "kept" {
				t.Errorf("%s has %q, %v", name(i), data, err)
			}
		}
	})
}

// Where the volume cannot be synced as a whole, as on macOS, a directory's sync goes through the scheduler.
func TestScheduledSyncOfADirectoryIsDurable(t *testing.T) {
	type withoutVolume struct{ vfs.FS }

	for seed := range int64(20) {
		disk := crashfs.New(seed)
		scheduled, err := vfs.Schedule(withoutVolume{disk.Mount()}, "")
		if err != nil {
			t.Fatal(err)
		}

		if err := errors.Join(scheduled.MkdirAll("logs"), scheduled.SyncDir("")); err != nil {
			t.Fatal(err)
		}
		disk.Crash(crashfs.CrashOptions{})

		if _, err := disk.Stat("logs"); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}
