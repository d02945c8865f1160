package metagroup

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestMetadataOutlivesAFailedSync: the process that ended because a sync failed
// leaves an entry in the page cache alone. The next one counts it as stored, and
// says so to others; it must not be gone after a power cut. The entry is larger than
// a sector, or the next one would bring it onto the disk by chance.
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

// TestRewrittenStoresAreDurable: at once, since a follower may vouch for what it finds, or grant
// a vote again, before it writes anything.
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
