package metagroup

import (
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestFailedSnapshotOfTheMetadata writes it as raft does one that a leader has sent: past the
// state machine.
func TestFailedSnapshotOfTheMetadata(t *testing.T) {
	for _, tt := range []struct {
		op    crashfs.Op
		err   error
		fatal bool
	}{
		{crashfs.OpCreate, syscall.EMFILE, false},
		{crashfs.OpWrite, vfs.ErrNoSpace, false},
		{crashfs.OpWrite, syscall.EIO, true},
		{crashfs.OpSync, vfs.ErrNoSpace, true},
		{crashfs.OpSyncDir, vfs.ErrNoSpace, true},
		{crashfs.OpSyncDir, syscall.EIO, true},
	} {
		disk := crashfs.New(1)
		testutil.Must(t, disk.MkdirAll("/m"))
		stores, err := modelStores(disk, "/m")
		testutil.Must(t, err)
		ended := false
		s := &failStop{MetaStores: stores, failed: func(error) { ended = true }}
		sink, err := s.Snapshots().Create(1, 5, 1, raft.Configuration{}, 1, nil)
		testutil.Must(t, err)
		disk.Inject(crashfs.Fault{Op: tt.op, Err: tt.err})
		err, later := sink.Close(), s.StoreLog(&raft.Log{Index: 6, Term: 1})
		if err == nil || ended != tt.fatal || (later != nil) != tt.fatal {
			t.Errorf("%v: %v; ended: %v; the next entry: %v", tt.op, err, ended, later)
		}
	}
}
