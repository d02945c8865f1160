package metagroup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestFailStop: after the first failed write nothing is written any more, and
// raft's term, whose failure would be a panic, fails in silence.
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

// TestMetaStoreFailureStopsTheNode: the node stops, without a panic, and its
// voice in the group is silenced.
func TestMetaStoreFailureStopsTheNode(t *testing.T) {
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

// TestMetaGroupOnRealFiles runs a single node on raft-boltdb and the machine's own
// file system, from an empty folder and again.
func TestMetaGroupOnRealFiles(t *testing.T) {
	dir := t.TempDir()
	network := transporttest.New()
	for start := range 2 {
		began := time.Now()
		node, err := datadir.Open(vfs.OS(), dir, 1)
		if err != nil {
			t.Fatal(err)
		}
		listener, err := network.Listen("host1:1")
		if err != nil {
			t.Fatal(err)
		}
		mux := transport.New(transport.Config{Listener: listener, Dial: network.Dialer("host1"), Identity: node.Identity, Logger: testutil.Discard()})
		router := transport.NewRouter(transport.RouterConfig{Server: mux})
		group, err := Open(context.Background(), Config{FS: vfs.OS(), Dir: filepath.Join(dir, "metadata"), Node: node, Mux: mux, Router: router,
			RPCAddress: "host1:1", Logger: testutil.Discard(), Fatal: func(err error) { t.Errorf("fatal: %v", err) }})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		_, _, err = group.Change(ctx, &metadata.AllocateProducerIDs{Node: 1, Count: 10})
		if err == nil {
			err = group.CaughtUp(ctx)
		}
		cancel()
		t.Logf("start %d: first change after %v", start, time.Since(began))
		if err != nil || group.View().NextProducerID() != int64(10*(start+1)) {
			t.Errorf("start %d: %v, next id %d", start, err, group.View().NextProducerID())
		}
		if leader, ok := group.Leader(); !ok || leader != 1 {
			t.Errorf("leader %d %v", leader, ok)
		}
		if err := errors.Join(group.Close(), mux.Close(), router.Close(), node.MarkClean(), node.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
