package hosttest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/host/manager"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

func (n *Node) ReplicaDir(topic *metadata.Topic, p int32) string {
	return filepath.Join("/data/topics", topic.Name, fmt.Sprintf("%d-%s", p, topic.ID))
}

// Kill cuts a node off from all others, to which it looks like a process that has ended. The node
// keeps running until the test ends.
func (n *Node) Kill() {
	for _, peer := range n.Cluster.Nodes {
		if peer != n {
			n.Cluster.Network.Cut(transporttest.Host(Address(n.ID)), transporttest.Host(Address(peer.ID)))
		}
	}
}

// CrashPoints returns the disks that crashes leave, on a single node, of the operation that prepare
// returns.
func CrashPoints(t *testing.T, class string, prepare func(*Node) (run func())) (wrecks []crashfs.Wreck) {
	draws := 24
	if os.Getenv("MILLRACE_TORTURE") != "" {
		draws = 200
	}
	synctest.Test(t, func(t *testing.T) {
		n := NewOnVolumes(t, 1<<20, crashfs.New(1)).Nodes[0]
		run := prepare(n)
		synctest.Wait()
		wrecks = n.FS.Wrecks(draws, func() { run(); synctest.Wait() })
	})
	t.Attr("cases", fmt.Sprintf("%d crash: %s", len(wrecks), class))
	return wrecks
}

// StartOnEach starts a node on each wreck and checks it once it is ready. Under make test it uses
// the final wrecks and a sample of the others.
func StartOnEach(t *testing.T, wrecks []crashfs.Wreck, check func(n *Node, done bool)) {
	for i, w := range wrecks {
		if !w.Done && i%8 != 0 && os.Getenv("MILLRACE_TORTURE") == "" {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			n := NewOnVolumes(t, 1<<20, w.Disk.Clone(0)).Nodes[0]
			fmt.Fprintln(n.Logs, w.Where)
			n.Start()
			n.Cluster.AwaitReady()
			check(n, w.Done)
			if testutil.IsOnDisk(n.FS, "/data/quarantine") {
				t.Error("something was set aside")
			}
		})
	}
}

// StartsWithout starts a node, and requires that it does not run its replica.
func (n *Node) StartsWithout(topic *metadata.Topic) {
	n.Cluster.Helper()
	n.Start()
	testutil.Eventually(n.Cluster.T, "the replica to be looked at", func() bool { return n.Host.Replicas.Has(datadir.Assignment{Topic: topic}.Group()) })
	if p, runs := n.Host.Partition(topic.ID, 0); runs {
		n.Cluster.Fatalf("the replica runs without its votes, with %d records", p.Log().NextOffset())
	}
}

// Quarantined counts the directories in a node's quarantine.
func (n *Node) Quarantined() int {
	n.Cluster.Helper()
	names, err := n.FS.List("/data/quarantine")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.Cluster.Fatal(err)
	}
	return len(slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, "metadata") }))
}

// RemoveFiles removes the directory of a topic's partition, the votes, or both.
func (n *Node) RemoveFiles(topic *metadata.Topic, what string) {
	n.Cluster.Helper()
	if strings.Contains(what, "folder") {
		testutil.Must(n.Cluster, n.FS.RemoveAll(n.ReplicaDir(topic, 0)))
	}
	if strings.Contains(what, "votes") {
		testutil.Must(n.Cluster, n.FS.Remove("/data/votes.log"))
	}
}

// CopyDisk durably copies a directory tree.
func CopyDisk(t *testing.T, to, from *crashfs.FS, dir string) {
	t.Helper()
	testutil.Must(t, to.MkdirAll(dir))
	names, err := from.List(dir)
	testutil.Must(t, err)
	for _, name := range names {
		path := filepath.Join(dir, name)
		info, err := from.Stat(path)
		testutil.Must(t, err)
		if info.IsDir() {
			CopyDisk(t, to, from, path)
			continue
		}
		data, err := vfs.ReadFile(from, path, 1<<30)
		testutil.Must(t, err, vfs.WriteFile(to, path, data))
	}
	testutil.Must(t, to.SyncDir(filepath.Dir(dir)))
}

// RejectMethod makes a node reject one of the metadata group's methods until hear is called.
func (n *Node) RejectMethod(method transport.Method) (hear func()) {
	n.Host.Mux.Handle(method, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
	handler := n.Host.Meta.Handlers()[method]
	return sync.OnceFunc(func() { n.Host.Mux.Handle(method, handler) })
}

// AwaitReconcile returns after the reconciler has made at least one more pass. Its channel holds
// one request, so the third is accepted only when the pass for the first has ended.
func (n *Node) AwaitReconcile() {
	n.Cluster.Helper()
	for range 3 {
		select {
		case manager.Inspect(n.Host.Reconciler).Wake() <- struct{}{}:
		case <-time.After(testutil.Timeout):
			n.Cluster.Fatal("the node does not look at its replicas")
		}
	}
}

// ChangeLinks cuts or restores the links between a node and others, in both directions.
func (n *Node) ChangeLinks(change func(from, to string), others ...*Node) {
	for _, other := range others {
		a, b := transporttest.Host(Address(n.ID)), transporttest.Host(Address(other.ID))
		change(a, b)
		change(b, a)
	}
}

// QuarantinedOf counts the directories of a topic in a node's quarantine.
func (n *Node) QuarantinedOf(topic *metadata.Topic) (count int) {
	names, err := n.FS.List("/data/quarantine")
	if err != nil {
		return 0 // there is none
	}
	for _, name := range names {
		if strings.HasPrefix(name, topic.Name) {
			count++
		}
	}
	return count
}

// Wipe gives a stopped node an empty disk.
func (n *Node) Wipe() { n.FS = crashfs.New(int64(n.ID) + 100) }
