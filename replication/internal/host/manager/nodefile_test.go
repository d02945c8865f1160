package manager_test

import (
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// forgets stops a node after some activity, restores its earlier node.json and removes its votes.
// Only its logs then show which replicas have run.
func forgets(n *hosttest.Node, happen func()) {
	n.Cluster.Helper()
	saved, err := vfs.ReadFile(n.FS, "/data/node.json", 1<<20)
	testutil.Must(n.Cluster, err)
	happen()
	n.Stop()
	testutil.Must(n.Cluster, vfs.WriteFile(n.FS, "/data/node.json", saved))
	testutil.Must(n.Cluster, n.FS.Remove("/data/votes.log"))
}

// forgottenLog returns a stopped node that has forgotten the only replica of 20 records.
func forgottenLog(t *testing.T) (n *hosttest.Node, topic *metadata.Topic) {
	c := hosttest.New(t, 3)
	n = c.Nodes[2]
	forgets(n, func() {
		topic = c.CreateOn("orders", n.ID)
		c.ProduceMany(topic, 0, 20)
	})
	return n, topic
}

// A failed read does not prove that a log is only partly created.
func TestForgottenLogIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, topic := forgottenLog(t)
		n.FS.Inject(crashfs.Fault{Op: crashfs.OpRead, PathContains: "/topics/orders", Err: syscall.EIO})
		n.StartsWithout(topic)
		n.Cluster.MustRecover(n, topic, raftutil.NoLeader)
		n.Cluster.AwaitEqualLogs(topic, 0, 20, n.ID)
	})
}

// If a forgotten recovery replica adopted its log again, it would be back in the term of its
// recovery, and could vote a second time in each later term.
func TestForgottenRecoveryReplicaIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, topic := forgottenLog(t)
		n.StartsWithout(topic)
		forgets(n, func() {
			n.Cluster.MustRecover(n, topic, raftutil.NoLeader)
			n.Cluster.ProduceMany(topic, 20, 25)
		})
		n.StartsWithout(topic)
		n.Cluster.MustRecover(n, topic, raftutil.NoLeader)
		n.Cluster.AwaitEqualLogs(topic, 0, 25, n.ID)
	})
}

// A corrupt log looks like a partly created one, but still has all its records.
func TestForgottenCorruptLogIsKept(t *testing.T) {
	for _, file := range []string{"manifest", "checkpoint", segment.HeaderName(0)} {
		t.Run(file, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, topic := forgottenLog(t)
				testutil.Must(t, vfs.WriteFile(n.FS, filepath.Join(n.ReplicaDir(topic, 0), file), []byte("damage")))
				n.Start()
				n.Cluster.AwaitReady()
				if kept := n.QuarantinedOf(topic); kept != 1 {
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
				c := hosttest.New(t, 3)
				n := c.Nodes[2]
				c.Nodes[1].Stop() // so that no replica leads
				var topic *metadata.Topic
				forgets(n, func() {
					topic = c.CreateOn("orders", 2, n.ID)
					n.AwaitReplica(topic, 0)
				})
				testutil.Must(t, n.FS.Remove(filepath.Join(n.ReplicaDir(topic, 0), file)))
				c.Nodes[1].Start()
				n.Start()
				n.AwaitReplica(topic, 0)
				if kept := n.QuarantinedOf(topic); kept != 0 {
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
		c := hosttest.New(t, 3)
		c.Create("first", 1)
		saved := map[*hosttest.Node][]byte{}
		for _, n := range c.Nodes[:2] {
			data, err := vfs.ReadFile(n.FS, "/data/node.json", 1<<20)
			testutil.Must(t, err)
			saved[n] = data
		}
		topic := c.CreateOn("later", 1, 2, 3)
		c.ProduceMany(topic, 0, 20)
		for _, n := range c.Nodes {
			c.AwaitRecords(topic, n.ID, 20)
		}
		for _, n := range c.Nodes {
			n.Stop()
		}
		for n, data := range saved {
			testutil.Must(t, vfs.WriteFile(n.FS, "/data/node.json", data))
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.AwaitReady()
		c.ProduceMany(topic, 20, 25)
		c.AwaitEqualLogs(topic, 0, 25, 1, 2, 3)
	})
}

// According to the older node.json, a replica that came to the node by a move was never created
// either. It may be the only replica.
func TestOlderNodeFileAfterAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic, n := c.CreateOn("moved", 1), c.Nodes[2]
		c.ProduceMany(topic, 0, 20)
		saved, err := vfs.ReadFile(n.FS, "/data/node.json", 1<<20)
		testutil.Must(t, err)
		c.Reassign(topic, 3)
		c.AwaitAssignment(topic, 3)
		n.Stop()
		testutil.Must(t, vfs.WriteFile(n.FS, "/data/node.json", saved))
		n.Start()
		c.AwaitReady()
		c.ProduceMany(topic, 20, 25)
		c.AwaitEqualLogs(topic, 0, 25, 3)
	})
}

// The vote file is lost as well, so only the log shows that its replica has run. The replica counts
// as lost, and the partition can be recovered from it.
func TestOlderNodeFileWithoutVotes(t *testing.T) {
	for name, first := range map[string]metadata.NodeID{"created here": 3, "moved here": 1} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				n := c.Nodes[2]
				saved, err := vfs.ReadFile(n.FS, "/data/node.json", 1<<20)
				testutil.Must(t, err)
				topic := c.CreateOn("orders", first)
				c.ProduceMany(topic, 0, 20)
				c.Reassign(topic, n.ID)
				c.AwaitAssignment(topic, n.ID)
				n.Stop()
				testutil.Must(t, vfs.WriteFile(n.FS, "/data/node.json", saved))
				testutil.Must(t, n.FS.Remove("/data/votes.log"))
				n.Start()
				testutil.Eventually(t, "the replica to be looked at", func() bool { return n.Host.Replicas.Has(datadir.Assignment{Topic: topic}.Group()) })
				if p, runs := n.Host.Partition(topic.ID, 0); runs {
					t.Fatalf("it runs, with %d records of 20", p.Log().NextOffset())
				}
				c.MustRecover(n, topic, raftutil.NoLeader)
				c.AwaitEqualLogs(topic, 0, 20, n.ID)
			})
		})
	}
}
