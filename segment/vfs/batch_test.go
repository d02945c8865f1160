package vfs_test

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// TestSettledBatchIsDurable cuts the power right after Settle: all that was made is there,
// folders, contents and names, though nothing was synced by itself; and the files made on
// the batch are synced as any others from then on.
func TestSettledBatchIsDurable(t *testing.T) {
	const folders = 20
	name := func(i int) string { return fmt.Sprintf("logs/%d/manifest", i) }
	for seed := range int64(20) {
		disk := crashfs.New(seed)
		mount := disk.Mount()
		noError(t, mount.MkdirAll("logs"))
		noError(t, mount.SyncDir(""))
		scheduled, err := vfs.Schedule(mount, "logs")
		noError(t, err)
		batch, err := scheduled.Batch()
		noError(t, err)
		for i := range folders {
			noError(t, batch.MkdirAll(fmt.Sprintf("logs/%d", i)))
			noError(t, vfs.WriteFile(batch, name(i), []byte("made")))
		}
		open, err := batch.Create("logs/0/log")
		noError(t, err)
		syncs := disk.Count(crashfs.OpSync) + disk.Count(crashfs.OpSyncDir)
		if syncs != 1 {
			t.Errorf("%d syncs before the batch was settled, want only ours", syncs)
		}
		noError(t, batch.Settle())
		_, err = open.WriteAt([]byte("later"), 0)
		noError(t, err)
		noError(t, open.Sync())
		disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		for i := range folders {
			if data, err := vfs.ReadFile(disk, name(i), 10); err != nil || string(data) != "made" {
				t.Errorf("seed %d: %s holds %q: %v", seed, name(i), data, err)
			}
		}
		if data, err := vfs.ReadFile(disk, "logs/0/log", 10); err != nil || string(data) != "later" {
			t.Errorf("seed %d: what was synced after the batch is %q: %v", seed, data, err)
		}
	}
}

// TestBatchNeedsNoLaterSync: Settle alone empties the cache of the device, which the next
// sync of any file would do too; and names that are set after it are synced when asked for.
func TestBatchNeedsNoLaterSync(t *testing.T) {
	disk := crashfs.New(1)
	scheduled, err := vfs.Schedule(disk.Mount(), "")
	noError(t, err)
	batch, err := scheduled.Batch()
	noError(t, err)
	isDurable := func(name string) {
		left := disk.Clone(1)
		left.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		if data, err := vfs.ReadFile(left, name, 10); err != nil || string(data) != "made" {
			t.Errorf("%s holds %q: %v", name, data, err)
		}
	}
	noError(t, vfs.WriteFile(batch, "before", []byte("made")))
	noError(t, batch.Settle())
	isDurable("before")
	noError(t, vfs.WriteFile(batch, "after", []byte("made")))
	isDurable("after")
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
