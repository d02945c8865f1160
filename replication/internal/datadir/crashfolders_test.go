package datadir

import (
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestNamesOfTheRealStores: the library writes to the machine's own disk, so a file of the same
// name stands for its file on the one that can crash.
func TestNamesOfTheRealStores(t *testing.T) {
	disk, name := crashfs.New(1), filepath.Join(t.TempDir(), "raft.db")
	testutil.Must(t, MakeDir(disk, filepath.Dir(name)), vfs.PlaceFile(disk, name, nil))
	stores, err := BoltStores(disk, filepath.Dir(name))
	testutil.Must(t, err)
	testutil.Must(t, stores.Close())
	if disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing}); !testutil.IsOnDisk(disk, name) {
		t.Error("the name is lost")
	}
}
