package metagroup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/metamodel"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/state/metadb"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// badIdentity are stores whose identity cannot be read or is wrong.
type badIdentity struct {
	datadir.MetaStores
	text []byte
	err  error
}

func (b badIdentity) Get(key []byte) ([]byte, error) {
	if string(key) != metadb.IdentityKey {
		return b.MetaStores.Get(key)
	}
	return b.text, b.err
}

// TestUnreadableStoresKeepTheIncarnation checks that a failed read or an unparsable identity only
// fails the start. A new incarnation cannot be undone, and loses every replica of the disk.
func TestUnreadableStoresKeepTheIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestCluster(t).add(1).start()
		n.serves()
		before := n.node.Incarnation()
		n.stop()
		refuses := func(what string, stores datadir.StoreFactory) {
			t.Helper()
			n.stores = stores
			if err := n.tryStart(); err == nil || errors.Is(err, claim.ErrStaleDisk) {
				t.Fatalf("%s: started with %v", what, err)
			}
			if _, err := n.fs.Mount().Stat("/data/quarantine"); !errors.Is(err, fs.ErrNotExist) {
				t.Fatalf("%s: something was set aside (%v)", what, err)
			}
		}
		for _, cause := range []error{syscall.EIO, syscall.EACCES} {
			fault := n.fs.Inject(crashfs.Fault{Op: crashfs.OpStat, PathContains: "/data/metadata", Err: cause})
			refuses(cause.Error(), nil)
			if fault.Fired() == 0 {
				t.Fatal("the fault did not happen: the test proves nothing")
			}
		}
		for what, bad := range map[string]badIdentity{
			"a failed read":   {err: syscall.EIO},
			"a closed store":  {err: errors.New("database not open")},
			"a rotten record": {text: []byte(`{"cluster":"`)},
		} {
			refuses(what, func(fsys vfs.FS, dir string) (datadir.MetaStores, error) {
				stores, err := metamodel.Open(fsys, dir)
				return badIdentity{stores, bad.text, bad.err}, err
			})
		}
		n.stores = nil
		n.start().serves()
		if now := n.node.Incarnation(); now != before {
			t.Errorf("incarnation %s became %s", before, now)
		}
	})
}

// TestForeignStoresCauseANewIncarnation checks that stores that are certainly missing, or name
// another owner, cause a new incarnation.
func TestForeignStoresCauseANewIncarnation(t *testing.T) {
	for what, spoil := range map[string]func(t *testing.T, n *testNode){
		"no folder": func(t *testing.T, n *testNode) { testutil.Must(t, n.fs.RemoveAll("/data/metadata")) },
		"empty": func(t *testing.T, n *testNode) {
			testutil.Must(t, errors.Join(n.fs.RemoveAll("/data/metadata"), n.fs.MkdirAll("/data/metadata")))
		},
		"another's": func(t *testing.T, n *testNode) {
			stores, err := metamodel.Open(n.fs, "/data/metadata")
			testutil.Must(t, err)
			text, err := stores.Get([]byte(metadb.IdentityKey))
			testutil.Must(t, err)
			other := strings.Replace(string(text), `"node":2`, `"node":3`, 1)
			testutil.Must(t, errors.Join(stores.Set([]byte(metadb.IdentityKey), []byte(other)), stores.Close()))
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newTestCluster(t)
				nodes := net.bootstrapped(3)
				n := nodes[1]
				before := n.node.Incarnation()
				n.stop()
				spoil(t, n)
				n.start().serves()
				if n.node.Incarnation() == before {
					t.Error("it speaks as who it was")
				}
			})
		})
	}
}

// TestMetadataOutlivesAFailedSync has a process stop after a failed sync, which leaves an entry
// only in the page cache. The next process counts it as stored and tells its peers so, so it must
// survive a power cut. The entry is larger than a sector, or the next write would sync it by
// chance.
func TestMetadataOutlivesAFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		n := net.bootstrapNodes(1)[0].start()
		net.settled()
		own := metadata.Replica{Node: n.id, Incarnation: 7, NodeIncarnation: n.node.Incarnation()}
		topic := &metadata.CreateTopic{Name: "t", ID: segment.NewTopicID(), Configs: map[string]string{"long": strings.Repeat("x", 20_000)},
			Partitions: []metadata.Partition{{Replicas: []metadata.Replica{own}}}}
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "raft.model"})
		ctx, cancel := context.WithCancel(t.Context())
		created := make(chan error, 1)
		go func() {
			_, _, err := n.group.Change(ctx, topic)
			created <- err
		}()
		testutil.Eventually(t, "the node to stop", func() bool { return n.fatalError() != nil })
		if cancel(); <-created == nil {
			t.Fatal("the topic was created though the sync of its entry failed")
		}
		n.stop().start()
		n.serves()
		if _, ok := n.group.View().TopicNamed("t"); !ok {
			t.Fatal("the entry was not counted, and this test shows nothing")
		}
		n.kill().start()
		n.serves()
		if _, ok := n.group.View().TopicNamed("t"); !ok {
			t.Error("a topic that clients could see is gone")
		}
	})
}

// TestRewrittenStoresAreDurable checks that rewriteFiles syncs at once: a follower may acknowledge
// what it finds, or grant a vote again, before it writes anything.
func TestRewrittenStoresAreDurable(t *testing.T) {
	disk := crashfs.New(1)
	file, err := disk.Create("/store")
	testutil.Must(t, err, disk.SyncDir("/"))
	_, err = file.WriteAt([]byte("a vote"), 0)
	testutil.Must(t, err, file.Close(), rewriteFiles(disk, "/"))
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	if data, err := vfs.ReadFile(disk, "/store", 100); string(data) != "a vote" {
		t.Errorf("%q, %v", data, err)
	}
}

// TestVotersAreReadFromAFullDisk checks that reading the voters writes nothing.
func TestVotersAreReadFromAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestCluster(t).add(1).start()
		defer n.stop()
		n.serves()
		synctest.Wait()
		defer n.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, Err: vfs.ErrNoSpace, Repeat: true}).Remove()
		bare := n.group.current().stores.(*failStop).MetaStores // as at a start: failStop skips the write
		if voters, err := n.group.storedVoters(bare); err != nil || len(voters) != 1 {
			t.Errorf("voters %v: %v", voters, err)
		}
	})
}

// TestGroupOnRealFiles runs a single node on raft-boltdb and the machine's own file system,
// from an empty directory and after a restart.
func TestGroupOnRealFiles(t *testing.T) {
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
		router := raftgroup.NewRouter(raftgroup.RouterConfig{Server: mux})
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

// TestMemberHasItsStores checks that the stores are created before node.json records the
// membership, after which a missing DATA/metadata causes a new incarnation.
func TestMemberHasItsStores(t *testing.T) {
	for what, id := range map[string]metadata.NodeID{"founder": 1, "joiner": 3} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newTestCluster(t)
				nodes := net.bootstrapNodes(3)
				n := nodes[id-1]
				var cut atomic.Bool
				n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "raft.model", Do: func() {
					n.fs.Crash(crashfs.CrashOptions{})
					cut.Store(true)
				}})
				for _, n := range nodes {
					n.start()
				}
				testutil.Eventually(t, "the power cut", cut.Load)
				before := n.node.Incarnation()
				n.stop()
				n.start().serves()
				if now := n.node.Incarnation(); now != before {
					t.Errorf("incarnation %s became %s", before, now)
				}
				net.settled()
			})
		})
	}
}

// TestCrashWhileQuarantiningStores checks that the stores are either in place or in the quarantine
// after a crash, and only there once the move has returned.
func TestCrashWhileQuarantiningStores(t *testing.T) {
	draws := 24
	if os.Getenv("MILLRACE_TORTURE") != "" {
		draws = 200
	}
	var wrecks []crashfs.Wreck
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		n := net.bootstrapped(1)[0]
		synctest.Wait()
		wrecks = n.fs.Wrecks(draws, func() { testutil.Must(t, n.group.dir.quarantine(n.group.Session())) })
	})
	t.Attr("cases", fmt.Sprintf("%d crash: folders", len(wrecks)))
	for _, w := range wrecks {
		kept, _ := w.Disk.List("/data/quarantine")
		inPlace := testutil.IsOnDisk(w.Disk, "/data/metadata")
		if inPlace && w.Done || !inPlace && len(kept) == 0 {
			t.Fatalf("%s: the stores are lost, or back in place", w.Where)
		}
	}
}
