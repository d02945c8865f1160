package manager_test

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// After a crash, the topic is either intact, or goes with all its directories and vote records.
func TestCrashInTopicDelete(t *testing.T) {
	var topic, other *metadata.Topic
	confirmed := func(n *hosttest.Node) {
		testutil.Eventually(n.Cluster.T, "the end of the deletion", func() bool { return !hosttest.IsBeingDeleted(n.Host.Meta.View(), topic.ID) })
	}
	wrecks := hosttest.CrashPoints(t, "topic delete", func(n *hosttest.Node) func() {
		topic, other = n.StartAndWrite("events", 2), n.StartAndWrite("other", 1)
		return func() { n.Cluster.Remove(topic); confirmed(n) }
	})
	hosttest.StartOnEach(t, wrecks, func(n *hosttest.Node, done bool) {
		n.RequireWritten(other)
		if _, there := n.Host.Meta.View().Topic(topic.ID); there && !done {
			n.RequireWritten(topic)
			return
		}
		confirmed(n)
		if folders, _ := n.FS.List("/data/topics/events"); len(folders) > 0 || len(n.Host.Votes.Groups()) != 1 {
			n.Cluster.Errorf("left are the folders %v, and the votes of %v", folders, n.Host.Votes.Groups())
		}
		n.RequireWritten(n.StartAndWrite("events", 1))
	})
}

// The node crashes at each point between an empty disk and the first acknowledgement.
func TestCrashInFirstStart(t *testing.T) {
	var topic *metadata.Topic
	wrecks := hosttest.CrashPoints(t, "first start", func(n *hosttest.Node) func() {
		return func() { topic = n.StartAndWrite("events", 1) }
	})
	for _, w := range wrecks {
		node, err := datadir.ReadNodeFile(w.Disk, "/data")
		if err == nil && (!testutil.IsOnDisk(w.Disk, "/data/FORMAT") || node.Member && !testutil.IsOnDisk(w.Disk, "/data/metadata/raft.model")) {
			t.Fatalf("%s: node.json is ahead of the folder", w.Where)
		}
	}
	hosttest.StartOnEach(t, wrecks, func(n *hosttest.Node, done bool) {
		if done {
			n.RequireWritten(topic)
		} else if _, there := n.Host.Meta.View().Topic(topic.ID); there {
			n.Cluster.Produce(topic, 0, 8)
		}
	})
}

// A directory that reappeared after its removal would be in the way of the next replica.
func TestCrashInReplicaRemoval(t *testing.T) {
	var folder string
	for _, w := range hosttest.CrashPoints(t, "folders", func(n *hosttest.Node) func() {
		topic := n.StartAndWrite("events", 1)
		folder = n.ReplicaDir(topic, 0)
		return func() { testutil.Must(t, n.Host.Store.Remove(datadir.Assignment{Topic: topic})) }
	}) {
		if w.Done && testutil.IsOnDisk(w.Disk, folder) {
			t.Errorf("%s: it is back", w.Where)
		}
	}
}

// After a crash, a directory is in its place or in the quarantine. Once the move has returned, it
// is only in the quarantine.
func TestCrashInQuarantine(t *testing.T) {
	for folder, move := range map[string]func(*host.Host) error{
		"/data/topics/events/stray": func(h *host.Host) error { return h.Store.Quarantine("events", "stray", "") },
	} {
		wrecks := hosttest.CrashPoints(t, "folders", func(n *hosttest.Node) func() {
			n.StartAndWrite("events", 1)
			testutil.Must(t, n.FS.MkdirAll(folder), n.FS.SyncDir(filepath.Dir(folder)))
			return func() { testutil.Must(t, move(n.Host)) }
		})
		if i := slices.IndexFunc(wrecks, func(w crashfs.Wreck) bool {
			kept, _ := w.Disk.List("/data/quarantine")
			there := testutil.IsOnDisk(w.Disk, folder)
			return there && w.Done || !there && len(kept) == 0
		}); i >= 0 {
			t.Errorf("%s, %s: it is lost, or back", folder, wrecks[i].Where)
		}
	}
}
