package host

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// wrecksOf returns the disks that crashes leave, on a single node, of the operation that prepare
// returns.
func wrecksOf(t *testing.T, class string, prepare func(*hostNode) (run func())) (wrecks []crashfs.Wreck) {
	draws := 24
	if os.Getenv("MILLRACE_TORTURE") != "" {
		draws = 200
	}
	synctest.Test(t, func(t *testing.T) {
		n := hostsOn(t, 1<<20, crashfs.New(1)).nodes[0]
		run := prepare(n)
		synctest.Wait()
		wrecks = n.fs.Wrecks(draws, func() { run(); synctest.Wait() })
	})
	t.Attr("cases", fmt.Sprintf("%d crash: %s", len(wrecks), class))
	return wrecks
}

// startOnEach starts a node on each wreck and checks it once it is ready. Under make test it uses
// the final wrecks and a sample of the others.
func startOnEach(t *testing.T, wrecks []crashfs.Wreck, check func(n *hostNode, done bool)) {
	for i, w := range wrecks {
		if !w.Done && i%8 != 0 && os.Getenv("MILLRACE_TORTURE") == "" {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			n := hostsOn(t, 1<<20, w.Disk.Clone(0)).nodes[0]
			fmt.Fprintln(n.logs, w.Where)
			n.start()
			n.cluster.ready()
			check(n, w.Done)
			if testutil.IsOnDisk(n.fs, "/data/quarantine") {
				t.Error("something was set aside")
			}
		})
	}
}

// written starts the node and creates a topic with one record in each partition.
func (n *hostNode) written(name string, partitions int) *metadata.Topic {
	if n.host == nil {
		n.start()
		n.cluster.ready()
	}
	topic := n.cluster.create(name, partitions)
	for p := range int32(partitions) {
		n.cluster.produce(topic, p, 7)
	}
	return topic
}

func (n *hostNode) hasWritten(topic *metadata.Topic) {
	for p := range topic.Partitions {
		if found := testutil.Values(n.cluster.T, n.cluster.leader(topic, int32(p)).Log()); found[0] != 7 {
			n.cluster.Errorf("%s/%d has %v", topic.Name, p, found)
		}
	}
}

// After a crash, the topic is either intact, or goes with all its directories and vote records.
func TestCrashInTopicDelete(t *testing.T) {
	var topic, other *metadata.Topic
	confirmed := func(n *hostNode) {
		testutil.Eventually(n.cluster.T, "the end of the deletion", func() bool { return !isBeingDeleted(n.host.Meta.View(), topic.ID) })
	}
	wrecks := wrecksOf(t, "topic delete", func(n *hostNode) func() {
		topic, other = n.written("events", 2), n.written("other", 1)
		return func() { n.cluster.remove(topic); confirmed(n) }
	})
	startOnEach(t, wrecks, func(n *hostNode, done bool) {
		n.hasWritten(other)
		if _, there := n.host.Meta.View().Topic(topic.ID); there && !done {
			n.hasWritten(topic)
			return
		}
		confirmed(n)
		if folders, _ := n.fs.List("/data/topics/events"); len(folders) > 0 || len(n.host.Votes.Groups()) != 1 {
			n.cluster.Errorf("left are the folders %v, and the votes of %v", folders, n.host.Votes.Groups())
		}
		n.hasWritten(n.written("events", 1))
	})
}

// The node crashes at each point between an empty disk and the first acknowledgement.
func TestCrashInFirstStart(t *testing.T) {
	var topic *metadata.Topic
	wrecks := wrecksOf(t, "first start", func(n *hostNode) func() {
		return func() { topic = n.written("events", 1) }
	})
	for _, w := range wrecks {
		node, err := datadir.ReadNodeFile(w.Disk, "/data")
		if err == nil && (!testutil.IsOnDisk(w.Disk, "/data/FORMAT") || node.Member && !testutil.IsOnDisk(w.Disk, "/data/metadata/raft.model")) {
			t.Fatalf("%s: node.json is ahead of the folder", w.Where)
		}
	}
	startOnEach(t, wrecks, func(n *hostNode, done bool) {
		if done {
			n.hasWritten(topic)
		} else if _, there := n.host.Meta.View().Topic(topic.ID); there {
			n.cluster.produce(topic, 0, 8)
		}
	})
}

// A directory that reappeared after its removal would be in the way of the next replica.
func TestCrashInReplicaRemoval(t *testing.T) {
	var folder string
	for _, w := range wrecksOf(t, "folders", func(n *hostNode) func() {
		topic := n.written("events", 1)
		folder = n.folder(topic, 0)
		return func() { testutil.Must(t, n.host.Store.Remove(datadir.Assignment{Topic: topic})) }
	}) {
		if w.Done && testutil.IsOnDisk(w.Disk, folder) {
			t.Errorf("%s: it is back", w.Where)
		}
	}
}

// After a crash, a directory is in its place or in the quarantine. Once the move has returned, it
// is only in the quarantine.
func TestCrashInQuarantine(t *testing.T) {
	for folder, move := range map[string]func(*Host) error{
		"/data/topics/events/stray": func(h *Host) error { return h.Store.Quarantine("events", "stray", "") },
	} {
		wrecks := wrecksOf(t, "folders", func(n *hostNode) func() {
			n.written("events", 1)
			testutil.Must(t, n.fs.MkdirAll(folder), n.fs.SyncDir(filepath.Dir(folder)))
			return func() { testutil.Must(t, move(n.host)) }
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
