package manager_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/host/manager"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// The disk may be an old copy that has forgotten votes and acknowledgements. Only the registered
// start counter reveals that, so a view that lists the replica is not enough to let it run.
func TestReplicaIsSilentBeforeThisStartIsRegistered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		n := c.Nodes[2]
		n.AwaitReplica(topic, 0)
		n.Stop()
		var hear []func()
		for _, peer := range c.Nodes[:2] {
			hear = append(hear, peer.RejectMethod(transport.MethodMetaChange))
		}
		n.Start()
		testutil.Eventually(t, "the metadata at the restarted node", func() bool {
			view := n.Host.Meta.View()
			_, topicKnown := view.Topic(topic.ID)
			_, known := view.Broker(n.ID)
			return topicKnown && known
		})
		if broker, _ := n.Host.Meta.View().Broker(n.ID); broker.Start >= n.Host.Node.Starts() {
			t.Fatalf("start %d is registered already: the test proves nothing", n.Host.Node.Starts())
		}
		n.AwaitReconcile()
		if _, runs := n.Host.Partition(topic.ID, 0); runs {
			t.Error("a replica speaks before the metadata group knows of this start of its disk")
		}
		for _, h := range hear {
			h()
		}
		n.AwaitReplica(topic, 0)
	})
}

// The copy was taken before the last start, so its own start has the same counter as a registered
// start of another process. The copy lacks what that process acknowledged.
func TestReplicaIsSilentOnACopyOfTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		n := c.Nodes[2]
		n.AwaitReplica(topic, 0)
		n.Stop()
		old := n.FS.Clone(77)
		n.Start()
		n.AwaitReplica(topic, 0)
		n.Stop()
		n.FS = old
		for _, peer := range c.Nodes[:2] {
			testutil.ForgetRegistrations(peer.Host.Mux, hosttest.Address(peer.ID))
			peer.RejectMethod(transport.MethodMetaChange)
		}
		n.Kill() // until it is deaf to the peers' own hellos too
		n.Start()
		n.RejectMethod(transport.MethodFounding)
		c.Network.RestoreAll()
		testutil.Eventually(t, "the registration of the other process at the copy", func() bool {
			view := n.Host.Meta.View()
			_, topicKnown := view.Topic(topic.ID)
			broker, ok := view.Broker(n.ID)
			return topicKnown && ok && broker.Start >= n.Host.Node.Starts()
		})
		n.AwaitReconcile()
		if _, runs := n.Host.Partition(topic.ID, 0); runs {
			t.Error("a replica speaks on an old copy of its disk")
		}
	})
}

// The broker's replicas have acted under the disk's old incarnation, and would continue to.
func TestNewIncarnationStopsTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		c.Produce(c.Create("orders", 1), 0, 1)
		testutil.Must(t, n.Host.Node.Reincarnate())
		n.AwaitReconcile()
		if !n.Logs.Has("storage failed") || !n.Logs.Has(manager.ErrReplacedDisk.Error()) {
			t.Error("the replicas of a disk that is another one now go on")
		}
	})
}

// A starting node has only part of the metadata. A directory that this part does not know is not
// garbage, and a delete record takes effect only once this start has reached the leader's commit
// index.
func TestNothingIsRemovedBeforeTheNodeCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		n := c.Nodes[2]
		n.AwaitReplica(topic, 0)
		n.Stop()
		stranger := "/data/topics/orders/7-" + segment.NewTopicID().String()
		testutil.Must(t, n.FS.MkdirAll(stranger))
		testutil.Must(t, vfs.WriteFile(n.FS, stranger+"/manifest", []byte("somebody's data")))
		c.Remove(topic)
		var hear []func()
		for _, peer := range c.Nodes[:2] {
			hear = append(hear, peer.RejectMethod(transport.MethodReadIndex))
		}
		n.Start()
		testutil.Eventually(t, "the delete record at a registered node", func() bool {
			view := n.Host.Meta.View()
			_, deleted := view.Deletion(topic.ID)
			broker, ok := view.Broker(n.ID)
			return deleted && ok && broker.Start >= n.Host.Node.Starts()
		})
		n.AwaitReconcile()
		for _, folder := range []string{n.ReplicaDir(topic, 0), stranger} {
			if _, err := n.FS.Stat(folder); err != nil {
				t.Errorf("%s is gone before the node caught up: %v", folder, err)
			}
		}
		for _, h := range hear {
			h()
		}
		c.AwaitReady()
		for _, folder := range []string{n.ReplicaDir(topic, 0), stranger} {
			if _, err := n.FS.Stat(folder); err == nil {
				t.Errorf("%s is still there", folder)
			}
		}
	})
}

// A node that lost its copy of the metadata group is a new incarnation. Its replicas, although they
// have directory and votes, may be as old as what it lost.
func TestReplicaOfAFormerIncarnationIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 5)
		n := c.Nodes[1]
		n.AwaitReplica(topic, 0)
		before, replica := n.Host.Node.Incarnation(), c.Incarnation(topic, 2)
		n.Stop()
		testutil.Must(t, n.FS.RemoveAll("/data/metadata"))
		n.Start()
		c.AwaitReady()
		if n.Host.Node.Incarnation() == before {
			t.Fatal("the node is who it was: the test proves nothing")
		}
		testutil.Eventually(t, "another replica", func() bool { return c.Incarnation(topic, 2) != replica })
		c.ProduceMany(topic, 5, 10)
		c.AwaitAssignment(topic, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
		if n.Quarantined() != 1 {
			t.Errorf("%d folders are kept", n.Quarantined())
		}
	})
}

// grown returns a cluster that began with one broker, and a copy of that broker's disk from then.
func grown(t *testing.T) (c *hosttest.Cluster, topic *metadata.Topic, copied *crashfs.FS) {
	c = hosttest.New(t, 1)
	topic = c.CreateOn("orders", 1)
	c.ProduceMany(topic, 0, 5)
	first := c.Nodes[0]
	first.Stop()
	copied = crashfs.New(99)
	hosttest.CopyDisk(t, copied, first.FS, "/data")
	first.Start()
	c.AwaitReady()
	c.Join()
	c.Join()
	c.Reassign(topic, 1, 2, 3)
	c.AwaitAssignment(topic, 1, 2, 3)
	c.ProduceMany(topic, 5, 10)
	first.Stop()
	c.ProduceMany(topic, 10, 15)
	return c, topic, copied
}

// D14: a broker that was once alone returns with a copy of its disk from that time. On the copy it
// is the only voter of all groups, and knows no peers. It asks the brokers on its join list before
// it runs a replica, and learns that its disk is stale.
func TestCopyFromBeforeTheClusterGrew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, copied := grown(t)
		first := c.Nodes[0]
		first.FS = copied
		first.Start()
		before := first.Host.Node.Incarnation()
		for range 1000 {
			if p, runs := first.Host.Partition(topic.ID, 0); runs && p.Leadership().Leader && first.Host.Node.Incarnation() == before {
				t.Fatal("a replica leads on an old copy of the disk")
			}
			time.Sleep(time.Millisecond)
		}
		c.AwaitReady()
		c.ProduceMany(topic, 15, 20)
		c.AwaitAssignment(topic, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
	})
}

// Without a join list, the stale broker learns of the others when they dial it, and does not start. With
// one, it joins them.
func TestCopyWithoutAJoinList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, copied := grown(t)
		first := c.Nodes[0]
		first.FS = copied
		err := first.TryStart(func(config *host.Config) { config.Join = nil })
		if err == nil || !strings.Contains(err.Error(), "--join") {
			t.Fatalf("a start without a join list: %v", err)
		}

		first.Start()
		c.AwaitReady()
		c.ProduceMany(topic, 15, 20)
		c.AwaitAssignment(topic, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
	})
}

// The peer that tells the broker that its disk is stale has no majority to admit it. The broker has served
// by then, so it stops, and keeps its identity.
func TestCopyStopsThoughItCannotJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, copied := grown(t)
		all, first := c.Nodes, c.Nodes[0]
		all[1].Stop()
		all[2].Stop()
		first.FS, c.Nodes = copied, all[:1]
		first.Start()
		c.Nodes = all
		c.Leader(topic, 0)
		before := first.Host.Node.Incarnation()

		all[1].Start()
		testutil.Eventually(t, "the broker to stop", first.Host.Failed)
		if first.Host.Node.Incarnation() != before || testutil.IsOnDisk(first.FS, "/data/quarantine") {
			t.Error("a running broker has changed its disk")
		}
	})
}
