package manager_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment/vfs"
)

// newQuickHosts is New with frequent scans for missing directories.
func newQuickHosts(t *testing.T, count int) *hosttest.Cluster {
	t.Helper()
	c := hosttest.New(t, count)
	c.LookInterval = 10 * time.Millisecond
	for _, n := range c.Nodes {
		n.Stop()
		n.Start()
	}
	c.AwaitReady()
	return c
}

// M1, M6: while one node is down, another loses its directory, its votes or both. It does not act
// under its old identity, and nothing is touched before the others have a leader. Then a new
// replica replaces it and catches up, and the group has three voters again.
func TestLostReplicaIsReplaced(t *testing.T) {
	for _, what := range []string{"folder", "votes", "folder and votes"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				topic := c.CreateOn("orders", 1, 2, 3)
				c.ProduceMany(topic, 0, 10)
				behind, loser := c.Nodes[2], c.Nodes[1]
				behind.AwaitReplica(topic, 0)
				behind.Stop()
				c.ProduceMany(topic, 10, 20) // on two nodes
				old := c.Incarnation(topic, loser.ID)
				loser.Stop()
				loser.RemoveFiles(topic, what)
				loser.Start()
				loser.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
				testutil.Eventually(t, "the leader to stand down: it has no majority", func() bool {
					p, ok := c.Nodes[0].Host.Partition(topic.ID, 0)
					return ok && !p.Leadership().Leader
				})
				if c.Incarnation(topic, loser.ID) != old || loser.Quarantined() != 0 {
					t.Error("it was replaced while the others had no leader")
				}
				behind.Start()
				c.ProduceMany(topic, 20, 30)
				c.AwaitAssignment(topic, 1, 2, 3)
				if c.Incarnation(topic, loser.ID) == old {
					t.Error("it is who it was")
				}
				c.AwaitEqualLogs(topic, 0, 30, 1, 2, 3)
				if kept := loser.Quarantined(); (kept == 1) != (what == "votes") {
					t.Errorf("%d folders are kept", kept)
				}
				c.Nodes[0].Stop() // the new one counts
				c.ProduceMany(topic, 30, 35)
				c.Nodes[0].Start()
				c.AwaitReady()
				c.AwaitEqualLogs(topic, 0, 35, 1, 2, 3)
			})
		})
	}
}

// The same happens under the running process. Losing only votes.log loses nothing, because it is
// rewritten.
func TestReplicaLostWhileItRuns(t *testing.T) {
	for _, what := range []string{"folder", "votes", "folder and votes"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newQuickHosts(t, 3)
				topic := c.CreateOn("orders", 1, 2, 3)
				c.ProduceMany(topic, 0, 10)
				behind, loser := c.Nodes[2], c.Nodes[1]
				behind.AwaitReplica(topic, 0)
				behind.Stop()
				c.ProduceMany(topic, 10, 20)
				old := c.Incarnation(topic, loser.ID)
				loser.RemoveFiles(topic, what)
				if strings.Contains(what, "votes") {
					testutil.Eventually(t, "the votes to be there again", func() bool { return loser.Logs.Has("written anew") })
				}
				if strings.Contains(what, "folder") {
					loser.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
					if c.Incarnation(topic, loser.ID) != old {
						t.Error("it was replaced while the others had no leader")
					}
					behind.Start()
				}
				c.ProduceMany(topic, 20, 30) // two are up
				if behind.Host == nil {
					behind.Start()
				}
				c.AwaitAssignment(topic, 1, 2, 3)
				if same := c.Incarnation(topic, loser.ID) == old; same != (what == "votes") {
					t.Errorf("it is who it was: %v", same)
				}
				loser.FS.Crash(crashfs.CrashOptions{})
				loser.Stop()
				loser.Start()
				c.AwaitReady()
				c.ProduceMany(topic, 30, 35)
				c.AwaitAssignment(topic, 1, 2, 3)
				c.AwaitEqualLogs(topic, 0, 35, 1, 2, 3)
			})
		})
	}
}

// D13, D14: a node returns with an empty disk, or with an older copy of its own. It is a new
// incarnation, and gets a new replica for each that it had, across several topics.
func TestReplacedDiskTakesItsReplicasBack(t *testing.T) {
	for _, what := range []string{"an empty disk", "an older copy"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				n := c.Nodes[1]
				topics := []*metadata.Topic{c.Create("orders", 3), c.Create("bills", 2)}
				produce := func(from, to uint64) {
					for _, topic := range topics {
						for p := range topic.Partitions {
							for v := from; v < to; v++ {
								c.Produce(topic, int32(p), v)
							}
						}
					}
				}
				produce(0, 5)
				for _, topic := range topics {
					for p := range topic.Partitions {
						n.AwaitReplica(topic, int32(p))
					}
				}
				before, replica := n.Host.Node.Incarnation(), c.Incarnation(topics[0], n.ID)
				n.Stop()
				disk := crashfs.New(99)
				if what == "an older copy" {
					hosttest.CopyDisk(t, disk, n.FS, "/data")
				}
				n.Start()
				c.AwaitReady()
				produce(5, 10) // acknowledged by what is about to vanish
				n.Stop()
				n.FS = disk
				n.Start()
				c.AwaitReady()
				if n.Host.Node.Incarnation() == before {
					t.Fatal("it kept its incarnation")
				}
				testutil.Eventually(t, "another replica", func() bool { return c.Incarnation(topics[0], n.ID) != replica })
				produce(10, 15)
				for _, topic := range topics {
					c.AwaitAssignment(topic, raftutil.NodesOf(topic.Partitions[0].Replicas)...)
					for p := range topic.Partitions {
						c.AwaitEqualLogs(topic, int32(p), 15, 1, 2, 3)
					}
				}
				if kept := n.Quarantined(); (kept == 5) != (what == "an older copy") {
					t.Errorf("%d folders are kept", kept)
				}
				if failed := n.Host.Replicas.Failures(); len(failed) != 0 {
					t.Errorf("still out of their groups: %v", failed)
				}
			})
		})
	}
}

// There is no other replica to copy from. What is left is not touched, and the log explains the
// consequence once.
func TestOnlyReplicaIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 2)
		c.ProduceMany(topic, 0, 5)
		other := c.CreateOn("bills", 1, 2, 3)
		c.ProduceMany(other, 0, 5)
		n := c.Nodes[1]
		old := c.Incarnation(topic, 2)
		n.Stop()
		testutil.Must(t, n.FS.Remove("/data/votes.log"))
		n.Start()
		c.AwaitReady()
		c.AwaitAssignment(other, 1, 2, 3)
		c.ProduceMany(other, 5, 10)
		c.AwaitEqualLogs(other, 0, 10, 1, 2, 3) // by then the first would have been replaced too
		n.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
		if _, err := n.FS.Stat(n.ReplicaDir(topic, 0)); err != nil || c.Incarnation(topic, 2) != old {
			t.Errorf("the last copy was touched: %v", err)
		}
		if n.Logs.Count("it was the only one") != 1 {
			t.Errorf("it was said %d times", n.Logs.Count("it was the only one"))
		}
	})
}

// The node loses power at each step of getting a new replica. The last step is raising the metadata
// index.
func TestReplacementSurvivesCrashes(t *testing.T) {
	for name, at := range map[string]crashfs.Fault{
		"the old folder is set aside":   {Op: crashfs.OpRename, PathContains: "/topics/orders/0-"},
		"its new name is made durable":  {Op: crashfs.OpSyncDir, PathContains: "/data/quarantine"},
		"the new folder is made":        {Op: crashfs.OpMkdir, PathContains: "/topics/orders/0-"},
		"the manifest is written":       {Op: crashfs.OpChange, PathContains: "/0-", Nth: 4},
		"the manifest is there":         {Op: crashfs.OpRename, PathContains: "manifest"},
		"the votes name it":             {Op: crashfs.OpChange, PathContains: "votes.log"},
		"the metadata index is raised":  {Op: crashfs.OpChange, PathContains: "node.json"},
		"the metadata index was raised": {Op: crashfs.OpRename, PathContains: "node.json"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				topic := c.CreateOn("orders", 1, 2, 3)
				c.ProduceMany(topic, 0, 10)
				n := c.Nodes[1]
				n.AwaitReplica(topic, 0)
				c.Nodes[2].Stop()
				c.ProduceMany(topic, 10, 15)
				n.Stop()
				testutil.Must(t, n.FS.Remove("/data/votes.log"))
				n.Start()
				n.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
				testutil.Must(t, n.Host.WaitReady(t.Context())) // the group has no leader for long
				cut := make(chan struct{})
				at.Do = func() {
					n.FS.Crash(crashfs.CrashOptions{})
					close(cut)
				}
				n.FS.Inject(at)
				c.Nodes[2].Start() // now there is a leader
				select {
				case <-cut:
				case <-time.After(testutil.Timeout):
					t.Fatal("it did not come so far")
				}
				n.Stop()
				c.ProduceMany(topic, 15, 20)
				n.Start()
				c.AwaitReady()
				c.AwaitAssignment(topic, 1, 2, 3)
				c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
			})
		})
	}
}

// A leader's directory is removed under load. The next segment cannot be created, which is not the
// disk's fault: only that replica stops, another one leads, and it is replaced.
func TestLostWhileItLeads(t *testing.T) {
	c := hosttest.New(t, 3)
	c.Policy = func(*metadata.Topic) policies.Topic { return policies.Topic{SegmentBytes: 4 << 10} }
	for _, n := range c.Nodes {
		n.Stop()
		n.Start()
	}
	c.AwaitReady()
	topic := c.CreateOn("orders", 1, 2, 3)
	c.ProduceMany(topic, 0, 10)
	leader := c.Leader(topic, 0)
	node, _, err := raftgroup.ParseServerID(leader.ServerID())
	testutil.Must(t, err)
	n := c.Nodes[node-1]
	old := c.Incarnation(topic, node)
	testutil.Must(t, n.FS.RemoveAll(n.ReplicaDir(topic, 0)))
	next := uint64(10)
	for c.Incarnation(topic, node) == old {
		c.ProduceMany(topic, next, next+10)
		next += 10
	}
	c.ProduceMany(topic, next, next+10)
	c.AwaitAssignment(topic, 1, 2, 3)
	c.AwaitEqualLogs(topic, 0, next+10, 1, 2, 3)
	if n.Logs.Has("storage failed") {
		t.Error("the broker ended for it")
	}
}

// Neither the lost replica, whatever it acknowledged a moment ago, nor the new one, which cannot be
// created yet, is in sync. The group keeps its voters meanwhile.
func TestNewReplicaCountsForNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newQuickHosts(t, 3)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		var n *hosttest.Node
		for _, follower := range c.Nodes {
			follower.AwaitReplica(topic, 0)
			if p, _ := follower.Host.Partition(topic.ID, 0); !p.Leadership().Leader {
				n = follower
			}
		}
		old := c.Incarnation(topic, n.ID)
		full := n.FS.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "/topics/orders", Err: vfs.ErrNoSpace, Repeat: true})
		testutil.Must(t, n.FS.RemoveAll(n.ReplicaDir(topic, 0)))
		testutil.Eventually(t, "another replica", func() bool { return c.Incarnation(topic, n.ID) != old })
		testutil.Eventually(t, "the leader to know of it", func() bool {
			p := c.Leader(topic, 0)
			on, _ := p.ReplicaOn(n.ID)
			return on.Incarnation == c.Incarnation(topic, n.ID)
		})
		p := c.Leader(topic, 0)
		if in := p.InSyncNodes(func(metadata.NodeID) bool { return true }); slices.Contains(in, n.ID) {
			t.Errorf("in sync: %v, node %d lost its replica", in, n.ID)
		}
		c.ProduceMany(topic, 10, 20)
		if servers := replica.Inspect(c.Leader(topic, 0)).Raft().GetConfiguration().Configuration().Servers; len(raftutil.VoterIDs(servers)) != 3 {
			t.Errorf("the group is %v before the new replica holds anything", servers)
		}
		full.Remove()
		c.AwaitAssignment(topic, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
	})
}

// M6: while the new replica catches up, one of the two complete replicas dies. Later the other one
// does.
func TestAnotherDiesWhileOneIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2, 3)
		next := uint64(0)
		produce := func() { c.ProduceMany(topic, next, next+10); next += 10 }
		produce()
		for _, victim := range []int{0, 2} {
			n := c.Nodes[1]
			n.AwaitReplica(topic, 0)
			old := c.Incarnation(topic, 2)
			n.Stop()
			testutil.Must(t, n.FS.RemoveAll(n.ReplicaDir(topic, 0)))
			n.Start()
			testutil.Eventually(t, "another replica", func() bool { return c.Incarnation(topic, 2) != old })
			c.Nodes[victim].FS.Crash(crashfs.CrashOptions{})
			c.Nodes[victim].Stop()
			c.Nodes[victim].Start()
			produce()
			c.AwaitAssignment(topic, 1, 2, 3)
			c.AwaitEqualLogs(topic, 0, next, 1, 2, 3)
		}
	})
}

// During a move, one replica that stays and one that leaves are lost.
func TestLostWhileMoved(t *testing.T) {
	for _, lost := range []metadata.NodeID{1, 2} {
		t.Run(fmt.Sprintf("node %d", lost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 4)
				topic := c.CreateOn("orders", 1, 2, 3)
				c.ProduceMany(topic, 0, 10)
				n := c.Nodes[lost-1]
				n.AwaitReplica(topic, 0)
				c.Nodes[3].Stop() // it is to get a replica, so that no replica leaves yet
				c.Reassign(topic, 4, 2, 3)
				n.Stop()
				testutil.Must(t, n.FS.RemoveAll(n.ReplicaDir(topic, 0)))
				n.Start()
				c.ProduceMany(topic, 10, 20)
				c.Nodes[3].Start()
				c.AwaitReady()
				c.AwaitAssignment(topic, 4, 2, 3)
				c.ProduceMany(topic, 20, 30)
				c.AwaitEqualLogs(topic, 0, 30, 2, 3, 4)
				testutil.Eventually(t, "nothing to be out of its group", func() bool { return len(n.Host.Replicas.Failures()) == 0 })
			})
		})
	}
}

// The remains of a lost replica go with its topic, votes included, and the node then stops cleanly.
func TestLostReplicaOfADeletedTopic(t *testing.T) {
	for _, what := range []string{"folder", "votes"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				topic := c.CreateOn("orders", 2) // never replaced
				c.ProduceMany(topic, 0, 5)
				n := c.Nodes[1]
				n.Stop()
				n.RemoveFiles(topic, what)
				n.Start()
				n.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
				c.Remove(topic)
				testutil.Eventually(t, "the delete record to go", func() bool {
					_, there := c.Nodes[0].Host.Meta.View().Deletion(topic.ID)
					return !there
				})
				testutil.Eventually(t, "the replica to be forgotten", func() bool {
					return len(n.Host.Replicas.Failures()) == 0 && len(n.Host.Votes.Groups()) == 0
				})
				again := c.CreateOn("orders", 1, 2, 3)
				c.ProduceMany(again, 0, 5)
				c.AwaitEqualLogs(again, 0, 5, 1, 2, 3)
				if _, err := n.FS.Stat(n.ReplicaDir(topic, 0)); err == nil {
					t.Error("its folder is there")
				}
			})
		})
	}
}

// The metadata decides: a healthy, running replica stops when another one replaces it.
func TestReplacedThoughItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		n := c.Nodes[1]
		n.AwaitReplica(topic, 0)
		c.Change(&metadata.ReplaceReplicas{Node: 2, NodeIncarnation: n.Host.Node.Incarnation(), Lost: []metadata.LostReplica{
			{Topic: topic.ID, Incarnation: c.Incarnation(topic, 2), Successor: 0x77}}})
		c.ProduceMany(topic, 10, 20)
		c.AwaitAssignment(topic, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
		if c.Incarnation(topic, 2) != 0x77 || n.Quarantined() != 1 {
			t.Errorf("node 2 has %x, and %d folders are kept", c.Incarnation(topic, 2), n.Quarantined())
		}
	})
}
