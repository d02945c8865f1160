package metagroup

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

// TestFailStop checks that no write follows the first failed one, and that a failed write of the
// term returns no error, on which Raft would panic.
func TestFailStop(t *testing.T) {
	fs := crashfs.New(1)
	if err := fs.MkdirAll("/m"); err != nil {
		t.Fatal(err)
	}
	stores, err := modelStores(fs, "/m")
	if err != nil {
		t.Fatal(err)
	}
	var failures []error
	s := &failStop{MetaStores: stores, failed: func(err error) { failures = append(failures, err) }, applied: func() uint64 { return 0 }}
	if err := s.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("input/output error")
	fs.Inject(crashfs.Fault{Op: crashfs.OpSync, Err: broken}) // once
	if err := s.StoreLog(&raft.Log{Index: 1}); !errors.Is(err, broken) {
		t.Errorf("store: %v", err)
	}
	if len(failures) != 1 || !errors.Is(failures[0], broken) {
		t.Errorf("reported: %v", failures)
	}
	if s.StoreLog(&raft.Log{Index: 1}) == nil || s.StoreLogs([]*raft.Log{{Index: 1}}) == nil || s.DeleteRange(1, 1) == nil || s.Set([]byte("k"), nil) == nil {
		t.Error("a store that failed was written again")
	}
	if err := s.SetUint64([]byte("CurrentTerm"), 2); err != nil {
		t.Errorf("term: %v", err)
	}
	if n, err := s.GetUint64([]byte("CurrentTerm")); n != 1 || err != nil || len(failures) != 1 {
		t.Errorf("term %d %v, %d reports", n, err, len(failures))
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// TestStoreFailureStopsTheNode checks that the node stops without a panic, and that its
// transport is silenced.
func TestStoreFailureStopsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		victim := net.leader()
		broken := errors.New("input/output error")
		victim.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "raft.model", Err: broken})
		for _, n := range nodes {
			if n != victim {
				n.create(fmt.Sprint("t", n.id))
			}
		}
		testutil.Eventually(t, "the node to stop", func() bool { return errors.Is(victim.fatalError(), broken) })
		victim.kill().start()
		net.settled()
		net.sameState()
	})
}

// TestFailedSnapshotOfTheMetadata writes a snapshot as Raft writes one from a leader: bypassing the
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
