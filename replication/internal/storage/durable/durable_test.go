package durable

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

func TestOnlyASyncedNameIsLabeled(t *testing.T) {
	const name = "/d/file"
	place := func(fsys vfs.FS) { testutil.Must(t, vfs.PlaceFile(fsys, name, []byte("new"))) }
	sync := func(fsys vfs.FS) { _ = fsys.SyncDir("/d") }

	for title, row := range map[string]struct {
		then func(*FS, *crashfs.FS)
		want bool
	}{
		"unchanged":  {func(*FS, *crashfs.FS) {}, true},
		"not synced": {func(f *FS, _ *crashfs.FS) { place(f) }, false},
		"replaced by another program": {func(_ *FS, disk *crashfs.FS) {
			place(disk)
		}, false},
		"synced": {func(f *FS, _ *crashfs.FS) {
			place(f)
			sync(f)
		}, true},
		"moved here": {func(f *FS, _ *crashfs.FS) {
			testutil.Must(t, vfs.WriteFile(f, "/d/other", nil))
			testutil.Must(t, f.Rename("/d/other", name))
		}, false},
		"synced again after a failure": {func(f *FS, disk *crashfs.FS) {
			place(f)
			disk.Inject(crashfs.Fault{Op: crashfs.OpSyncDir})
			sync(f)
			sync(f)
		}, false},
		"synced by the next process": {func(f *FS, disk *crashfs.FS) {
			place(f)
			sync(Wrap(disk, disk.Mount()))
		}, false},
		"replaced during the sync": {func(f *FS, disk *crashfs.FS) {
			place(f)
			disk.Inject(crashfs.Fault{Op: crashfs.OpSyncDir, Do: func() {}, After: func() { place(f) }})
			sync(f)
		}, false},
		"synced beside a sync that fails": {func(f *FS, disk *crashfs.FS) {
			place(f)
			disk.Inject(crashfs.Fault{Op: crashfs.OpSyncDir, Err: crashfs.ErrInjected, Do: func() { sync(f) }})
			sync(f)
		}, false},
	} {
		disk := crashfs.New(1)
		testutil.Must(t, disk.MkdirAll("/d"))
		f := Wrap(disk, disk.Mount())
		testutil.Must(t, vfs.WriteFile(f, name, []byte("old")))

		row.then(f, disk)
		if got := Wrap(disk, disk.Mount()).Has(name); got != row.want {
			t.Errorf("%s: the next process takes it for durable: %v", title, got)
		}
	}
}

func TestDiskWithoutLabelsProvesNothing(t *testing.T) {
	plain := struct{ vfs.FS }{crashfs.New(1)}
	f := Wrap(plain, plain)
	testutil.Must(t, vfs.WriteFile(f, "/file", nil))
	if f.Has("/file") {
		t.Error("the file counts as durable")
	}
}
