package host

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// newQuickHosts is newHosts with frequent scans for missing directories.
func newQuickHosts(t *testing.T, count int) *hosts {
	t.Helper()
	c := newHosts(t, count)
	c.lookInterval = 10 * time.Millisecond
	for _, n := range c.nodes {
		n.stop()
		n.start()
	}
	c.ready()
	return c
}

// equal waits until these nodes have committed all the values [0, count) and no others. A value may
// occur twice, because what was not acknowledged in time was produced again.
func (c *hosts) equal(topic *metadata.Topic, partition int32, count uint64, nodes ...metadata.NodeID) {
	c.Helper()
	for _, node := range nodes {
		testutil.Eventually(c.T, fmt.Sprintf("node %d to hold %d values", node, count), func() bool {
			p, ok := c.nodes[node-1].host.Partition(topic.ID, partition)
			if !ok || uint64(p.Log().HighWatermark()) < count || p.Log().StartOffset() != 0 {
				return false
			}
			seen := map[uint64]bool{}
			for _, v := range testutil.Values(c.T, p.Log()) {
				if v >= count {
					c.Fatalf("node %d holds value %d, which is not one of the first %d", node, v, count)
				}
				seen[v] = true
			}
			return uint64(len(seen)) == count
		})
	}
}

// incarnation returns that of the replica that the metadata gives a node.
func (c *hosts) incarnation(topic *metadata.Topic, node metadata.NodeID) uint64 {
	c.Helper()
	now, ok := c.running().host.Meta.View().Topic(topic.ID)
	if !ok {
		c.Fatalf("no topic %s", topic.Name)
	}
	r, _ := now.Partitions[0].On(node)
	return r.Incarnation
}

// quarantined counts the directories in a node's quarantine.
func (n *hostNode) quarantined() int {
	n.cluster.Helper()
	names, err := n.fs.List("/data/quarantine")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.cluster.Fatal(err)
	}
	return len(slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, "metadata") }))
}

// takeAway removes the directory of a topic's partition, the votes, or both.
func (n *hostNode) takeAway(topic *metadata.Topic, what string) {
	n.cluster.Helper()
	if strings.Contains(what, "folder") {
		testutil.Must(n.cluster, n.fs.RemoveAll(n.folder(topic, 0)))
	}
	if strings.Contains(what, "votes") {
		testutil.Must(n.cluster, n.fs.Remove("/data/votes.log"))
	}
}

// M1, M6: while one node is down, another loses its directory, its votes or both. It does not act
// under its old identity, and nothing is touched before the others have a leader. Then a new
// replica replaces it and catches up, and the group has three voters again.
func TestLostReplicaIsReplaced(t *testing.T) {
	for _, what := range []string{"folder", "votes", "folder and votes"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 3)
				topic := c.createOn("orders", 1, 2, 3)
				c.produceMany(topic, 0, 10)
				behind, loser := c.nodes[2], c.nodes[1]
				behind.hasReplica(topic, 0)
				behind.stop()
				c.produceMany(topic, 10, 20) // on two nodes
				old := c.incarnation(topic, loser.id)
				loser.stop()
				loser.takeAway(topic, what)
				loser.start()
				loser.failedWith(topic, 0, replicaset.ErrLostReplica)
				testutil.Eventually(t, "the leader to stand down: it has no majority", func() bool {
					p, ok := c.nodes[0].host.Partition(topic.ID, 0)
					return ok && !p.Leadership().Leader
				})
				if c.incarnation(topic, loser.id) != old || loser.quarantined() != 0 {
					t.Error("it was replaced while the others had no leader")
				}
				behind.start()
				c.produceMany(topic, 20, 30)
				c.settledOn(topic, 1, 2, 3)
				if c.incarnation(topic, loser.id) == old {
					t.Error("it is who it was")
				}
				c.equal(topic, 0, 30, 1, 2, 3)
				if kept := loser.quarantined(); (kept == 1) != (what == "votes") {
					t.Errorf("%d folders are kept", kept)
				}
				c.nodes[0].stop() // the new one counts
				c.produceMany(topic, 30, 35)
				c.nodes[0].start()
				c.ready()
				c.equal(topic, 0, 35, 1, 2, 3)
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
				topic := c.createOn("orders", 1, 2, 3)
				c.produceMany(topic, 0, 10)
				behind, loser := c.nodes[2], c.nodes[1]
				behind.hasReplica(topic, 0)
				behind.stop()
				c.produceMany(topic, 10, 20)
				old := c.incarnation(topic, loser.id)
				loser.takeAway(topic, what)
				if strings.Contains(what, "votes") {
					testutil.Eventually(t, "the votes to be there again", func() bool { return loser.logs.Has("written anew") })
				}
				if strings.Contains(what, "folder") {
					loser.failedWith(topic, 0, replicaset.ErrLostReplica)
					if c.incarnation(topic, loser.id) != old {
						t.Error("it was replaced while the others had no leader")
					}
					behind.start()
				}
				c.produceMany(topic, 20, 30) // two are up
				if behind.host == nil {
					behind.start()
				}
				c.settledOn(topic, 1, 2, 3)
				if same := c.incarnation(topic, loser.id) == old; same != (what == "votes") {
					t.Errorf("it is who it was: %v", same)
				}
				loser.fs.Crash(crashfs.CrashOptions{})
				loser.stop()
				loser.start()
				c.ready()
				c.produceMany(topic, 30, 35)
				c.settledOn(topic, 1, 2, 3)
				c.equal(topic, 0, 35, 1, 2, 3)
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
				c := newHosts(t, 3)
				n := c.nodes[1]
				topics := []*metadata.Topic{c.create("orders", 3), c.create("bills", 2)}
				produce := func(from, to uint64) {
					for _, topic := range topics {
						for p := range topic.Partitions {
							for v := from; v < to; v++ {
								c.produce(topic, int32(p), v)
							}
						}
					}
				}
				produce(0, 5)
				for _, topic := range topics {
					for p := range topic.Partitions {
						n.hasReplica(topic, int32(p))
					}
				}
				before, replica := n.host.Node.Incarnation(), c.incarnation(topics[0], n.id)
				n.stop()
				disk := crashfs.New(99)
				if what == "an older copy" {
					copyDisk(t, disk, n.fs, "/data")
				}
				n.start()
				c.ready()
				produce(5, 10) // acknowledged by what is about to vanish
				n.stop()
				n.fs = disk
				n.start()
				c.ready()
				if n.host.Node.Incarnation() == before {
					t.Fatal("it kept its incarnation")
				}
				testutil.Eventually(t, "another replica", func() bool { return c.incarnation(topics[0], n.id) != replica })
				produce(10, 15)
				for _, topic := range topics {
					c.settledOn(topic, raftutil.NodesOf(topic.Partitions[0].Replicas)...)
					for p := range topic.Partitions {
						c.equal(topic, int32(p), 15, 1, 2, 3)
					}
				}
				if kept := n.quarantined(); (kept == 5) != (what == "an older copy") {
					t.Errorf("%d folders are kept", kept)
				}
				if failed := n.host.Replicas.Failures(); len(failed) != 0 {
					t.Errorf("still out of their groups: %v", failed)
				}
			})
		})
	}
}

// copyDisk durably copies a directory tree.
func copyDisk(t *testing.T, to, from *crashfs.FS, dir string) {
	t.Helper()
	testutil.Must(t, to.MkdirAll(dir))
	names, err := from.List(dir)
	testutil.Must(t, err)
	for _, name := range names {
		path := filepath.Join(dir, name)
		info, err := from.Stat(path)
		testutil.Must(t, err)
		if info.IsDir() {
			copyDisk(t, to, from, path)
			continue
		}
		data, err := vfs.ReadFile(from, path, 1<<30)
		testutil.Must(t, err, vfs.WriteFile(to, path, data))
	}
	testutil.Must(t, to.SyncDir(filepath.Dir(dir)))
}

// There is no other replica to copy from. What is left is not touched, and the log explains the
// consequence once.
func TestOnlyReplicaIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 2)
		c.produceMany(topic, 0, 5)
		other := c.createOn("bills", 1, 2, 3)
		c.produceMany(other, 0, 5)
		n := c.nodes[1]
		old := c.incarnation(topic, 2)
		n.stop()
		testutil.Must(t, n.fs.Remove("/data/votes.log"))
		n.start()
		c.ready()
		c.settledOn(other, 1, 2, 3)
		c.produceMany(other, 5, 10)
		c.equal(other, 0, 10, 1, 2, 3) // by then the first would have been replaced too
		n.failedWith(topic, 0, replicaset.ErrLostReplica)
		if _, err := n.fs.Stat(n.folder(topic, 0)); err != nil || c.incarnation(topic, 2) != old {
			t.Errorf("the last copy was touched: %v", err)
		}
		if n.logs.Count("it was the only one") != 1 {
			t.Errorf("it was said %d times", n.logs.Count("it was the only one"))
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
				c := newHosts(t, 3)
				topic := c.createOn("orders", 1, 2, 3)
				c.produceMany(topic, 0, 10)
				n := c.nodes[1]
				n.hasReplica(topic, 0)
				c.nodes[2].stop()
				c.produceMany(topic, 10, 15)
				n.stop()
				testutil.Must(t, n.fs.Remove("/data/votes.log"))
				n.start()
				n.failedWith(topic, 0, replicaset.ErrLostReplica)
				testutil.Must(t, n.host.WaitReady(t.Context())) // the group has no leader for long
				cut := make(chan struct{})
				at.Do = func() {
					n.fs.Crash(crashfs.CrashOptions{})
					close(cut)
				}
				n.fs.Inject(at)
				c.nodes[2].start() // now there is a leader
				select {
				case <-cut:
				case <-time.After(testutil.Timeout):
					t.Fatal("it did not come so far")
				}
				n.stop()
				c.produceMany(topic, 15, 20)
				n.start()
				c.ready()
				c.settledOn(topic, 1, 2, 3)
				c.equal(topic, 0, 20, 1, 2, 3)
			})
		})
	}
}

// A leader's directory is removed under load. The next segment cannot be created, which is not the
// disk's fault: only that replica stops, another one leads, and it is replaced.
func TestLostWhileItLeads(t *testing.T) {
	c := newHosts(t, 3)
	c.policy = func(*metadata.Topic) replica.Policy { return replica.Policy{SegmentBytes: 4 << 10} }
	for _, n := range c.nodes {
		n.stop()
		n.start()
	}
	c.ready()
	topic := c.createOn("orders", 1, 2, 3)
	c.produceMany(topic, 0, 10)
	leader := c.leader(topic, 0)
	node, _, err := transport.ParseServerID(leader.ServerID())
	testutil.Must(t, err)
	n := c.nodes[node-1]
	old := c.incarnation(topic, node)
	testutil.Must(t, n.fs.RemoveAll(n.folder(topic, 0)))
	next := uint64(10)
	for c.incarnation(topic, node) == old {
		c.produceMany(topic, next, next+10)
		next += 10
	}
	c.produceMany(topic, next, next+10)
	c.settledOn(topic, 1, 2, 3)
	c.equal(topic, 0, next+10, 1, 2, 3)
	if n.logs.Has("storage failed") {
		t.Error("the broker ended for it")
	}
}

// Neither the lost replica, whatever it acknowledged a moment ago, nor the new one, which cannot be
// created yet, is in sync. The group keeps its voters meanwhile.
func TestNewReplicaCountsForNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newQuickHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		var n *hostNode
		for _, follower := range c.nodes {
			follower.hasReplica(topic, 0)
			if p, _ := follower.host.Partition(topic.ID, 0); !p.Leadership().Leader {
				n = follower
			}
		}
		old := c.incarnation(topic, n.id)
		full := n.fs.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "/topics/orders", Err: vfs.ErrNoSpace, Repeat: true})
		testutil.Must(t, n.fs.RemoveAll(n.folder(topic, 0)))
		testutil.Eventually(t, "another replica", func() bool { return c.incarnation(topic, n.id) != old })
		testutil.Eventually(t, "the leader to know of it", func() bool {
			p := c.leader(topic, 0)
			on, _ := p.ReplicaOn(n.id)
			return on.Incarnation == c.incarnation(topic, n.id)
		})
		p := c.leader(topic, 0)
		if in := p.InSyncNodes(func(metadata.NodeID) bool { return true }); slices.Contains(in, n.id) {
			t.Errorf("in sync: %v, node %d lost its replica", in, n.id)
		}
		c.produceMany(topic, 10, 20)
		if servers := replica.Inspect(c.leader(topic, 0)).Raft().GetConfiguration().Configuration().Servers; len(raftutil.VoterIDs(servers)) != 3 {
			t.Errorf("the group is %v before the new replica holds anything", servers)
		}
		full.Remove()
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 20, 1, 2, 3)
	})
}

// M6: while the new replica catches up, one of the two complete replicas dies. Later the other one
// does.
func TestAnotherDiesWhileOneIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		next := uint64(0)
		produce := func() { c.produceMany(topic, next, next+10); next += 10 }
		produce()
		for _, victim := range []int{0, 2} {
			n := c.nodes[1]
			n.hasReplica(topic, 0)
			old := c.incarnation(topic, 2)
			n.stop()
			testutil.Must(t, n.fs.RemoveAll(n.folder(topic, 0)))
			n.start()
			testutil.Eventually(t, "another replica", func() bool { return c.incarnation(topic, 2) != old })
			c.nodes[victim].fs.Crash(crashfs.CrashOptions{})
			c.nodes[victim].stop()
			c.nodes[victim].start()
			produce()
			c.settledOn(topic, 1, 2, 3)
			c.equal(topic, 0, next, 1, 2, 3)
		}
	})
}

// During a move, one replica that stays and one that leaves are lost.
func TestLostWhileMoved(t *testing.T) {
	for _, lost := range []metadata.NodeID{1, 2} {
		t.Run(fmt.Sprintf("node %d", lost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 4)
				topic := c.createOn("orders", 1, 2, 3)
				c.produceMany(topic, 0, 10)
				n := c.nodes[lost-1]
				n.hasReplica(topic, 0)
				c.nodes[3].stop() // it is to get a replica, so that nobody leaves yet
				c.reassign(topic, 4, 2, 3)
				n.stop()
				testutil.Must(t, n.fs.RemoveAll(n.folder(topic, 0)))
				n.start()
				c.produceMany(topic, 10, 20)
				c.nodes[3].start()
				c.ready()
				c.settledOn(topic, 4, 2, 3)
				c.produceMany(topic, 20, 30)
				c.equal(topic, 0, 30, 2, 3, 4)
				testutil.Eventually(t, "nothing to be out of its group", func() bool { return len(n.host.Replicas.Failures()) == 0 })
			})
		})
	}
}

// The remains of a lost replica go with its topic, votes included, and the node then stops cleanly.
func TestLostReplicaOfADeletedTopic(t *testing.T) {
	for _, what := range []string{"folder", "votes"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 3)
				topic := c.createOn("orders", 2) // never replaced
				c.produceMany(topic, 0, 5)
				n := c.nodes[1]
				n.stop()
				n.takeAway(topic, what)
				n.start()
				n.failedWith(topic, 0, replicaset.ErrLostReplica)
				c.remove(topic)
				testutil.Eventually(t, "the delete record to go", func() bool {
					_, there := c.nodes[0].host.Meta.View().Deletion(topic.ID)
					return !there
				})
				testutil.Eventually(t, "the replica to be forgotten", func() bool {
					return len(n.host.Replicas.Failures()) == 0 && len(n.host.Votes.Groups()) == 0
				})
				again := c.createOn("orders", 1, 2, 3)
				c.produceMany(again, 0, 5)
				c.equal(again, 0, 5, 1, 2, 3)
				if _, err := n.fs.Stat(n.folder(topic, 0)); err == nil {
					t.Error("its folder is there")
				}
			})
		})
	}
}

// The metadata decides: a healthy, running replica stops when another one replaces it.
func TestReplacedThoughItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		n := c.nodes[1]
		n.hasReplica(topic, 0)
		c.change(&metadata.ReplaceReplicas{Node: 2, NodeIncarnation: n.host.Node.Incarnation(), Lost: []metadata.LostReplica{
			{Topic: topic.ID, Incarnation: c.incarnation(topic, 2), Successor: 0x77}}})
		c.produceMany(topic, 10, 20)
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 20, 1, 2, 3)
		if c.incarnation(topic, 2) != 0x77 || n.quarantined() != 1 {
			t.Errorf("node 2 has %x, and %d folders are kept", c.incarnation(topic, 2), n.quarantined())
		}
	})
}
