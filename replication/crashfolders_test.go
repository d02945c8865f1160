package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// wrecksOf are what crashes leave of an operation, which prepare returns, on a single node.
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

// startOnEach checks a node that has become ready on each wreck; for make test, on those at the
// end and a sample of the others.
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
			if isOnDisk(n.fs, "/data/quarantine") {
				t.Error("something was set aside")
			}
		})
	}
}

func isOnDisk(disk *crashfs.FS, name string) bool {
	_, err := disk.Stat(name)
	return !errors.Is(err, fs.ErrNotExist)
}

// written makes a topic with a record in each partition, and starts the node for that.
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
		if found := values(n.cluster.T, n.cluster.leader(topic, int32(p)).Log()); found[0] != 7 {
			n.cluster.Errorf("%s/%d has %v", topic.Name, p, found)
		}
	}
}

// TestCrashInTopicDelete: the topic is whole, or goes with all its folders and votes.
func TestCrashInTopicDelete(t *testing.T) {
	var topic, other *metadata.Topic
	confirmed := func(n *hostNode) {
		eventually(n.cluster.T, "the end of the deletion", func() bool { return !deleted(n.host.meta.View(), topic.ID) })
	}
	wrecks := wrecksOf(t, "topic delete", func(n *hostNode) func() {
		topic, other = n.written("events", 2), n.written("other", 1)
		return func() { n.cluster.remove(topic); confirmed(n) }
	})
	startOnEach(t, wrecks, func(n *hostNode, done bool) {
		n.hasWritten(other)
		if _, there := n.host.meta.View().Topic(topic.ID); there && !done {
			n.hasWritten(topic)
			return
		}
		confirmed(n)
		if folders, _ := n.fs.List("/data/topics/events"); len(folders) > 0 || len(n.host.votes.Groups()) != 1 {
			n.cluster.Errorf("left are the folders %v, and the votes of %v", folders, n.host.votes.Groups())
		}
		n.hasWritten(n.written("events", 1))
	})
}

// TestCrashInFirstStart: from an empty disk to the first acknowledgement.
func TestCrashInFirstStart(t *testing.T) {
	var topic *metadata.Topic
	wrecks := wrecksOf(t, "first start", func(n *hostNode) func() {
		return func() { topic = n.written("events", 1) }
	})
	for _, w := range wrecks {
		node := &Node{fs: w.Disk, dir: "/data"}
		if node.readFile() == nil && (!isOnDisk(w.Disk, "/data/FORMAT") || node.member() && !isOnDisk(w.Disk, "/data/metadata/raft.model")) {
			t.Fatalf("%s: node.json is ahead of the folder", w.Where)
		}
	}
	startOnEach(t, wrecks, func(n *hostNode, done bool) {
		if done {
			n.hasWritten(topic)
		} else if _, there := n.host.meta.View().Topic(topic.ID); there {
			n.cluster.produce(topic, 0, 8)
		}
	})
}

// TestCrashInReplicaRemoval: a folder that came back would be in the way of the next replica.
func TestCrashInReplicaRemoval(t *testing.T) {
	var folder string
	for _, w := range wrecksOf(t, "folders", func(n *hostNode) func() {
		topic := n.written("events", 1)
		folder = n.folder(topic, 0)
		return func() { must(t, n.host.removeFolder(assignment{topic: topic})) }
	}) {
		if w.Done && isOnDisk(w.Disk, folder) {
			t.Errorf("%s: it is back", w.Where)
		}
	}
}

// TestCrashInSettingAside: a folder is in its place or in the quarantine, and in the end only there.
func TestCrashInSettingAside(t *testing.T) {
	for folder, move := range map[string]func(*Host) error{
		"/data/topics/events/stray": func(h *Host) error { return h.quarantine("events", "stray", "") },
		"/data/metadata":            func(h *Host) error { return h.meta.setAside() },
	} {
		wrecks := wrecksOf(t, "folders", func(n *hostNode) func() {
			n.written("events", 1)
			must(t, n.fs.MkdirAll(folder), n.fs.SyncDir(filepath.Dir(folder)))
			return func() { must(t, move(n.host)) }
		})
		if i := slices.IndexFunc(wrecks, func(w crashfs.Wreck) bool {
			kept, _ := w.Disk.List("/data/quarantine")
			there := isOnDisk(w.Disk, folder)
			return there && w.Done || !there && len(kept) == 0
		}); i >= 0 {
			t.Errorf("%s, %s: it is lost, or back", folder, wrecks[i].Where)
		}
	}
}

// TestMetadataOutlivesAFailedSync: the process that ended because a sync failed
// leaves an entry in the page cache alone. The next one counts it as stored, and
// says so to others; it must not be gone after a power cut. The entry is larger than
// a sector, or the next one would bring it onto the disk by chance.
func TestMetadataOutlivesAFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMetaNet(t)
		n := net.founders(1)[0].start()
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
		eventually(t, "the node to stop", func() bool { return n.fatalError() != nil })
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

// TestNamesOfTheRealStores: the library writes to the machine's own disk, so a file of the same
// name stands for its file on the one that can crash.
func TestNamesOfTheRealStores(t *testing.T) {
	disk, name := crashfs.New(1), filepath.Join(t.TempDir(), "raft.db")
	must(t, makeFolder(disk, filepath.Dir(name)), vfs.PlaceFile(disk, name, nil))
	stores, err := BoltStores(disk, filepath.Dir(name))
	must(t, err)
	must(t, stores.Close())
	if disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing}); !isOnDisk(disk, name) {
		t.Error("the name is lost")
	}
}

// TestRewrittenStoresAreDurable: at once, since a follower may vouch for what it finds, or grant
// a vote again, before it writes anything.
func TestRewrittenStoresAreDurable(t *testing.T) {
	disk := crashfs.New(1)
	file, err := disk.Create("/store")
	must(t, err, disk.SyncDir("/"))
	_, err = file.WriteAt([]byte("a vote"), 0)
	must(t, err, file.Close(), rewriteFiles(disk, "/"))
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	if data, err := vfs.ReadFile(disk, "/store", 100); string(data) != "a vote" {
		t.Errorf("%q, %v", data, err)
	}
}
