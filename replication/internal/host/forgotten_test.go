package host

import (
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// forgets stops a node after something has happened, and leaves it the node.json from before and
// no votes: only its logs tell which replicas have run.
func (n *hostNode) forgets(happen func()) {
	n.cluster.Helper()
	saved, err := vfs.ReadFile(n.fs, "/data/node.json", 1<<20)
	testutil.Must(n.cluster, err)
	happen()
	n.stop()
	testutil.Must(n.cluster, vfs.WriteFile(n.fs, "/data/node.json", saved))
	testutil.Must(n.cluster, n.fs.Remove("/data/votes.log"))
}

// forgottenLog is a stopped node that has forgotten the only replica of 20 records.
func forgottenLog(t *testing.T) (n *hostNode, topic *metadata.Topic) {
	c := newHosts(t, 3)
	n = c.nodes[2]
	n.forgets(func() {
		topic = c.createOn("orders", n.id)
		c.produceMany(topic, 0, 20)
	})
	return n, topic
}

// startsWithout starts a node, and requires that it does not run its replica.
func (n *hostNode) startsWithout(topic *metadata.Topic) {
	n.cluster.Helper()
	n.start()
	testutil.Eventually(n.cluster.T, "the replica to be looked at", func() bool { return n.host.replicas.Has(datadir.Assignment{Topic: topic}.Group()) })
	if p, runs := n.host.Partition(topic.ID, 0); runs {
		n.cluster.Fatalf("the replica runs without its votes, with %d records", p.Log().NextOffset())
	}
}

// TestForgottenLogIsReadAgain: a read that fails does not say that a log is half made.
func TestForgottenLogIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, topic := forgottenLog(t)
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpRead, PathContains: "/topics/orders", Err: syscall.EIO})
		n.startsWithout(topic)
		n.cluster.recovered(n, topic, raftutil.NoLeader)
		n.cluster.equal(topic, 0, 20, n.id)
	})
}

// TestForgottenHeirIsLost: adopted once more, it would be back in the term of its recovery, and
// could vote a second time in each one since.
func TestForgottenHeirIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, topic := forgottenLog(t)
		n.startsWithout(topic)
		n.forgets(func() {
			n.cluster.recovered(n, topic, raftutil.NoLeader)
			n.cluster.produceMany(topic, 20, 25)
		})
		n.startsWithout(topic)
		n.cluster.recovered(n, topic, raftutil.NoLeader)
		n.cluster.equal(topic, 0, 25, n.id)
	})
}

// TestForgottenLogWithDamageIsKept: it looks like one that is half made, and has all its records.
func TestForgottenLogWithDamageIsKept(t *testing.T) {
	for _, file := range []string{"manifest", "checkpoint", segment.HeaderName(0)} {
		t.Run(file, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, topic := forgottenLog(t)
				testutil.Must(t, vfs.WriteFile(n.fs, filepath.Join(n.folder(topic, 0), file), []byte("damage")))
				n.start()
				n.cluster.ready()
				if kept := n.setAside(topic); kept != 1 {
					t.Errorf("%d folders are set aside, want 1", kept)
				}
			})
		})
	}
}

// TestHalfMadeLogIsNotKept: whichever file a crash has lost, the first entry alone is worth nothing.
func TestHalfMadeLogIsNotKept(t *testing.T) {
	for _, file := range []string{"manifest", "checkpoint", segment.HeaderName(0), segment.LogName(0), segment.IndexName(0)} {
		t.Run(file, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 3)
				n := c.nodes[2]
				c.nodes[1].stop() // so that nobody leads
				var topic *metadata.Topic
				n.forgets(func() {
					topic = c.createOn("orders", 2, n.id)
					n.hasReplica(topic, 0)
				})
				testutil.Must(t, n.fs.Remove(filepath.Join(n.folder(topic, 0), file)))
				c.nodes[1].start()
				n.start()
				n.hasReplica(topic, 0)
				if kept := n.setAside(topic); kept != 0 {
					t.Errorf("%d folders are set aside", kept)
				}
			})
		})
	}
}
