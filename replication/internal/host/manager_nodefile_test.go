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

// forgets stops a node after some activity, restores its earlier node.json and removes its votes.
// Only its logs then show which replicas have run.
func (n *hostNode) forgets(happen func()) {
	n.cluster.Helper()
	saved, err := vfs.ReadFile(n.fs, "/data/node.json", 1<<20)
	testutil.Must(n.cluster, err)
	happen()
	n.stop()
	testutil.Must(n.cluster, vfs.WriteFile(n.fs, "/data/node.json", saved))
	testutil.Must(n.cluster, n.fs.Remove("/data/votes.log"))
}

// forgottenLog returns a stopped node that has forgotten the only replica of 20 records.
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
	testutil.Eventually(n.cluster.T, "the replica to be looked at", func() bool { return n.host.Replicas.Has(datadir.Assignment{Topic: topic}.Group()) })
	if p, runs := n.host.Partition(topic.ID, 0); runs {
		n.cluster.Fatalf("the replica runs without its votes, with %d records", p.Log().NextOffset())
	}
}

// A failed read does not prove that a log is only partly created.
func TestForgottenLogIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, topic := forgottenLog(t)
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpRead, PathContains: "/topics/orders", Err: syscall.EIO})
		n.startsWithout(topic)
		n.cluster.recovered(n, topic, raftutil.NoLeader)
		n.cluster.equal(topic, 0, 20, n.id)
	})
}

// If a forgotten recovery replica adopted its log again, it would be back in the term of its
// recovery, and could vote a second time in each later term.
func TestForgottenRecoveryReplicaIsLost(t *testing.T) {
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

// A corrupt log looks like a partly created one, but still has all its records.
func TestForgottenCorruptLogIsKept(t *testing.T) {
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

// Whichever file a crash has lost, a log with only its first entry is not worth keeping.
func TestPartlyCreatedLogIsNotKept(t *testing.T) {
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

// node.json is restored from a backup. According to it, the replicas of later topics were never
// created, yet they exist and have acknowledged records.
func TestOlderNodeFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		c.create("first", 1)
		saved := map[*hostNode][]byte{}
		for _, n := range c.nodes[:2] {
			data, err := vfs.ReadFile(n.fs, "/data/node.json", 1<<20)
			testutil.Must(t, err)
			saved[n] = data
		}
		topic := c.createOn("later", 1, 2, 3)
		c.produceMany(topic, 0, 20)
		for _, n := range c.nodes {
			c.holds(topic, n.id, 20)
		}
		for _, n := range c.nodes {
			n.stop()
		}
		for n, data := range saved {
			testutil.Must(t, vfs.WriteFile(n.fs, "/data/node.json", data))
		}
		for _, n := range c.nodes {
			n.start()
		}
		c.ready()
		c.produceMany(topic, 20, 25)
		c.equal(topic, 0, 25, 1, 2, 3)
	})
}

// According to the older node.json, a replica that came to the node by a move was never created
// either. It may be the only replica.
func TestOlderNodeFileAfterAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic, n := c.createOn("moved", 1), c.nodes[2]
		c.produceMany(topic, 0, 20)
		saved, err := vfs.ReadFile(n.fs, "/data/node.json", 1<<20)
		testutil.Must(t, err)
		c.reassign(topic, 3)
		c.settledOn(topic, 3)
		n.stop()
		testutil.Must(t, vfs.WriteFile(n.fs, "/data/node.json", saved))
		n.start()
		c.ready()
		c.produceMany(topic, 20, 25)
		c.equal(topic, 0, 25, 3)
	})
}

// The vote file is lost as well, so only the log shows that its replica has run. The replica counts
// as lost, and the partition can be recovered from it.
func TestOlderNodeFileWithoutVotes(t *testing.T) {
	for name, first := range map[string]metadata.NodeID{"created here": 3, "moved here": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 3)
				n := c.nodes[2]
				saved, err := vfs.ReadFile(n.fs, "/data/node.json", 1<<20)
				testutil.Must(t, err)
				topic := c.createOn("orders", first)
				c.produceMany(topic, 0, 20)
				c.reassign(topic, n.id)
				c.settledOn(topic, n.id)
				n.stop()
				testutil.Must(t, vfs.WriteFile(n.fs, "/data/node.json", saved))
				testutil.Must(t, n.fs.Remove("/data/votes.log"))
				n.start()
				testutil.Eventually(t, "the replica to be looked at", func() bool { return n.host.Replicas.Has(datadir.Assignment{Topic: topic}.Group()) })
				if p, runs := n.host.Partition(topic.ID, 0); runs {
					t.Fatalf("it runs, with %d records of 20", p.Log().NextOffset())
				}
				c.recovered(n, topic, raftutil.NoLeader)
				c.equal(topic, 0, 20, n.id)
			})
		})
	}
}
