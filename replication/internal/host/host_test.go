package host_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// preferredLead requires that preferred replicas lead a topic. An election in which a
// connection broke may have gone to another, so other new topics may show it instead.
func preferredLead(c *hosttest.Cluster, topic *metadata.Topic) {
	c.Helper()
	for range 2 {
		if len(astray(c, topic)) == 0 {
			return
		}
		topic = c.Create(topic.Name+"-again", len(topic.Partitions))
	}
	if led := astray(c, topic); len(led) > 0 {
		c.Fatalf("preferred replicas do not win the first election: %s", led)
	}
}

// astray waits for the leaders of a topic and tells those that are not preferred.
func astray(c *hosttest.Cluster, topic *metadata.Topic) (led []string) {
	c.Helper()
	for p, partition := range topic.Partitions {
		preferred := partition.Replicas[0]
		if got, want := c.Leader(topic, int32(p)).ServerID(), raftgroup.ServerID(preferred.Node, preferred.Incarnation); got != want {
			led = append(led, fmt.Sprintf("partition %d is led by %s, preferred is %s", p, got, want))
		}
	}
	return led
}

func TestTopicIsServedByAllItsReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.Create("orders", 3)
		for p := range int32(3) {
			c.Produce(topic, p, uint64(p))
		}
		preferredLead(c, topic)
		for _, n := range c.Nodes {
			testutil.Eventually(t, "gossip of all leaders", func() bool {
				for p := range int32(3) {
					info, ok := n.Host.Leaders.Leader(topic.ID, p)
					if !ok || len(info.InSync) != 3 {
						return false
					}
				}
				return true
			})
		}
	})
}

func TestWholeClusterRestartKeepsEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.Create("orders", 1)
		for v := range uint64(20) {
			c.Produce(topic, 0, v)
		}
		for range 3 {
			for _, n := range c.Nodes {
				n.FS.Crash(crashfs.CrashOptions{})
			}
			for _, n := range c.Nodes {
				n.Stop()
			}
			for _, n := range c.Nodes {
				n.Start()
			}
			c.AwaitReady()
			c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
		}
	})
}

func TestUnknownFolderIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		n := c.Nodes[0]
		n.Stop()
		stranger := "/data/topics/orders/7-" + segment.NewTopicID().String()
		testutil.Must(t, n.FS.MkdirAll(stranger))
		testutil.Must(t, vfs.WriteFile(n.FS, stranger+"/manifest", []byte("somebody's data")))
		testutil.Must(t, n.FS.MkdirAll("/data/topics/orders/8-"+segment.NewTopicID().String()))
		n.Start()
		c.AwaitReady()
		kept, err := n.FS.List("/data/quarantine")
		testutil.Must(t, err)
		if len(kept) != 2 || !strings.HasPrefix(kept[0], "orders-7-") || !strings.HasPrefix(kept[1], "orders-8-") {
			t.Errorf("quarantine holds %v, want the unknown folders", kept)
		}
		testutil.Eventually(t, "a word of what was set aside", func() bool { return n.Logs.Has("set aside") }) // it may be ready before
		if n.Logs.Count("set aside") != 1 || !n.Logs.Has("folders=2") || !n.Logs.Has("in=/data/quarantine") {
			t.Error("what is set aside is not said in one line")
		}
		c.Produce(topic, 0, 2)
	})
}

// TestHalfMadeReplicaIsMadeAnew: the power goes between the replica's directory and
// the metadata index that says it exists.
func TestHalfMadeReplicaIsMadeAnew(t *testing.T) {
	for _, step := range []string{"votes.log", "node.json", "manifest", "checkpoint"} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				n := c.Nodes[2]
				var cut atomic.Bool
				n.FS.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: step, Do: func() {
					n.FS.Crash(crashfs.CrashOptions{})
					cut.Store(true)
				}})
				topic := c.Create("orders", 1)
				c.Produce(topic, 0, 1)
				testutil.Eventually(t, "the power cut", cut.Load)
				n.Stop()
				n.Start()
				c.AwaitReady()
				if err := n.Host.ReplicaFailed(topic.ID, 0); err != nil {
					t.Errorf("after a crash at %s the replica is out of its group: %v", step, err)
				}
			})
		})
	}
}

// TestCrashWhileManyAreMade: replicas of a topic become durable together, so a crash
// before that leaves anything of any of them.
func TestCrashWhileManyAreMade(t *testing.T) {
	const partitions = replicastore.MinBatch
	for name, at := range map[string]crashfs.Fault{
		"some are written":     {Op: crashfs.OpRename, PathContains: "manifest", Nth: partitions / 2},
		"all are written":      {Op: crashfs.OpSync, PathContains: "/data/topics"},
		"the volume is synced": {Op: crashfs.OpSync, PathContains: "/data/topics", Nth: 2},
		"the votes name some":  {Op: crashfs.OpSync, PathContains: "votes.log", Nth: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				n, cut := c.Nodes[2], make(chan struct{})
				at.Do = func() {
					n.FS.Crash(crashfs.CrashOptions{})
					close(cut)
				}
				n.FS.Inject(at)
				topic := c.Create("orders", partitions)
				select {
				case <-cut:
				case <-time.After(testutil.Timeout):
					t.Fatal("it did not come so far")
				}
				n.Stop()
				n.Start()
				c.AwaitReady()
				for p := range int32(partitions) {
					c.Produce(topic, p, 1)
					if err := n.Host.ReplicaFailed(topic.ID, p); err != nil {
						t.Errorf("partition %d is out of its group: %v", p, err)
					}
				}
				if names, err := n.FS.List("/data/quarantine"); err == nil && len(names) > 0 {
					t.Errorf("quarantine holds %v, of which nobody relied on anything", names)
				}
			})
		})
	}
}

func TestDeletedTopicLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.Create("orders", 2)
		c.Produce(topic, 0, 1)
		away := c.Nodes[2]
		away.Stop()
		c.Remove(topic)
		again := c.Create("orders", 1)
		if again.StartTerm <= uint64(topic.StartTerm) {
			t.Errorf("the new topic starts at term %d, the old one began at %d", again.StartTerm, topic.StartTerm)
		}
		c.Produce(again, 0, 2)
		away.Start()
		c.AwaitReady()
		for _, n := range c.Nodes {
			testutil.Eventually(t, "the old folders to go", func() bool {
				_, err := n.FS.Stat(n.ReplicaDir(topic, 0))
				return err != nil
			})
		}
		testutil.Eventually(t, "the delete record to go", func() bool {
			_, there := c.Nodes[0].Host.Meta.View().Deletion(topic.ID)
			return !there
		})
		if got := testutil.Values(t, c.Leader(again, 0).Log()); len(got) != 1 || got[0] != 2 {
			t.Errorf("the new topic holds %v, want value 2 alone", got)
		}
	})
}

// TestNoCleanStopAfterAFailure: a graceful stop that is faster than the end of the
// process, after a sync of the metadata store failed. Taken for clean, the next start
// would believe what it finds in the page cache.
func TestNoCleanStopAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		c.AwaitReady()
		n.FS.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/metadata"})
		ctx, cancel := context.WithCancel(t.Context())
		changed := make(chan struct{})
		go func() {
			defer close(changed)
			_, _, _ = n.Host.Meta.Change(ctx, &metadata.AllocateProducerIDs{Node: 1, Count: 10})
		}()
		testutil.Eventually(t, "the failure to be told", func() bool { return n.Host.Failed() })
		cancel()
		<-changed
		_ = n.Host.Shutdown(t.Context())
		n.Host = nil
		node, err := datadir.OpenInBoot(n.FS.Mount(), "/data", 1, "boot")
		testutil.Must(t, err)
		if node.CleanStop() {
			t.Error("the stop counts as clean")
		}
		testutil.Must(t, node.Close())
	})
}

// TestCleanStopMarkComesLast: what is written behind the mark and lost in a power cut,
// or fails there, would be taken for what a graceful stop had on the disk.
func TestCleanStopMarkComesLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		for _, n := range c.Nodes {
			n.AwaitReplica(topic, 0)
		}
		var leader *hosttest.Node
		testutil.Eventually(t, "a leader of the metadata group", func() bool {
			for _, n := range c.Nodes {
				if id, ok := n.Host.Meta.Leader(); ok {
					leader = c.Nodes[id-1]
				}
			}
			return leader != nil
		})
		c.AwaitReady()
		trace := leader.FS.Trace() // the one that writes most: it hands the group's leadership over
		testutil.Must(t, leader.Host.Shutdown(t.Context()))
		leader.Host = nil
		var after []string // what became durable behind the last writing of node.json
		marked := false
		for _, e := range trace.Stop() {
			switch node := strings.Contains(e.Path, "node.json") || e.Path == "/data"; {
			case e.Op == crashfs.OpRename && node:
				marked, after = true, nil
			case !node && (e.Op == crashfs.OpWrite || e.Op == crashfs.OpSync || e.Op == crashfs.OpSyncDir || e.Op == crashfs.OpRename):
				after = append(after, fmt.Sprint(e.Op, " ", e.Path))
			}
		}
		if !marked || len(after) > 0 {
			t.Errorf("mark written: %v, and behind it: %q", marked, after)
		}
	})
}
