package host

import (
	"errors"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/manager"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// deaf makes a node reject one of the metadata group's methods until hear is called.
func (n *hostNode) deaf(method transport.Method) (hear func()) {
	n.host.Mux.Handle(method, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
	handler := n.host.Meta.Handlers()[method]
	return sync.OnceFunc(func() { n.host.Mux.Handle(method, handler) })
}

// reconciled returns after the reconciler has made at least one more pass. Its channel holds one
// request, so the third is accepted only when the pass for the first has ended.
func (n *hostNode) reconciled() {
	n.cluster.Helper()
	for range 3 {
		select {
		case manager.Inspect(n.host.Reconciler).Wake() <- struct{}{}:
		case <-time.After(testutil.Timeout):
			n.cluster.Fatal("the node does not look at its replicas")
		}
	}
}

// The disk may be an old copy that has forgotten votes and acknowledgements. Only the registered
// start counter reveals that, so a view that lists the replica is not enough to let it run.
func TestReplicaIsSilentBeforeThisStartIsRegistered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		n := c.nodes[2]
		n.hasReplica(topic, 0)
		n.stop()
		var hear []func()
		for _, peer := range c.nodes[:2] {
			hear = append(hear, peer.deaf(transport.MethodMetaChange))
		}
		n.start()
		testutil.Eventually(t, "the metadata at the restarted node", func() bool {
			view := n.host.Meta.View()
			_, topicKnown := view.Topic(topic.ID)
			_, known := view.Broker(n.id)
			return topicKnown && known
		})
		if broker, _ := n.host.Meta.View().Broker(n.id); broker.Start >= n.host.Node.Starts() {
			t.Fatalf("start %d is registered already: the test proves nothing", n.host.Node.Starts())
		}
		n.reconciled()
		if _, runs := n.host.Partition(topic.ID, 0); runs {
			t.Error("a replica speaks before the metadata group knows of this start of its disk")
		}
		for _, h := range hear {
			h()
		}
		n.hasReplica(topic, 0)
	})
}

// The copy was taken before the last start, so its own start has the same counter as a registered
// start of another process. The copy lacks what that process acknowledged.
func TestReplicaIsSilentOnACopyOfTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		n := c.nodes[2]
		n.hasReplica(topic, 0)
		n.stop()
		old := n.fs.Clone(77)
		n.start()
		n.hasReplica(topic, 0)
		n.stop()
		n.fs = old
		for _, peer := range c.nodes[:2] {
			testutil.ForgetRegistrations(peer.host.Mux, peer.host.config.RPCAddress)
			peer.deaf(transport.MethodMetaChange)
		}
		n.start()
		testutil.Eventually(t, "the registration of the other process at the copy", func() bool {
			view := n.host.Meta.View()
			_, topicKnown := view.Topic(topic.ID)
			broker, ok := view.Broker(n.id)
			return topicKnown && ok && broker.Start >= n.host.Node.Starts()
		})
		n.reconciled()
		if _, runs := n.host.Partition(topic.ID, 0); runs {
			t.Error("a replica speaks on an old copy of its disk")
		}
	})
}

// The broker's replicas have acted under the disk's old incarnation, and would continue to.
func TestNewIncarnationStopsTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		c.produce(c.create("orders", 1), 0, 1)
		testutil.Must(t, n.host.Node.Reincarnate())
		n.reconciled()
		if !n.logs.Has("storage failed") || !n.logs.Has(manager.ErrReplacedDisk.Error()) {
			t.Error("the replicas of a disk that is another one now go on")
		}
	})
}

// A starting node has only part of the metadata. A directory that this part does not know is not
// garbage, and a delete record takes effect only once this start has reached the leader's commit
// index.
func TestNothingIsRemovedBeforeTheNodeCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		n := c.nodes[2]
		n.hasReplica(topic, 0)
		n.stop()
		stranger := "/data/topics/orders/7-" + segment.NewTopicID().String()
		testutil.Must(t, n.fs.MkdirAll(stranger))
		testutil.Must(t, vfs.WriteFile(n.fs, stranger+"/manifest", []byte("somebody's data")))
		c.remove(topic)
		var hear []func()
		for _, peer := range c.nodes[:2] {
			hear = append(hear, peer.deaf(transport.MethodReadIndex))
		}
		n.start()
		testutil.Eventually(t, "the delete record at a registered node", func() bool {
			view := n.host.Meta.View()
			_, deleted := view.Deletion(topic.ID)
			broker, ok := view.Broker(n.id)
			return deleted && ok && broker.Start >= n.host.Node.Starts()
		})
		n.reconciled()
		for _, folder := range []string{n.folder(topic, 0), stranger} {
			if _, err := n.fs.Stat(folder); err != nil {
				t.Errorf("%s is gone before the node caught up: %v", folder, err)
			}
		}
		for _, h := range hear {
			h()
		}
		c.ready()
		for _, folder := range []string{n.folder(topic, 0), stranger} {
			if _, err := n.fs.Stat(folder); err == nil {
				t.Errorf("%s is still there", folder)
			}
		}
	})
}

// A node that lost its copy of the metadata group is a new incarnation. Its replicas, although they
// have directory and votes, may be as old as what it lost.
func TestReplicaOfAFormerIncarnationIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 5)
		n := c.nodes[1]
		n.hasReplica(topic, 0)
		before, replica := n.host.Node.Incarnation(), c.incarnation(topic, 2)
		n.stop()
		testutil.Must(t, n.fs.RemoveAll("/data/metadata"))
		n.start()
		c.ready()
		if n.host.Node.Incarnation() == before {
			t.Fatal("the node is who it was: the test proves nothing")
		}
		testutil.Eventually(t, "another replica", func() bool { return c.incarnation(topic, 2) != replica })
		c.produceMany(topic, 5, 10)
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 10, 1, 2, 3)
		if n.quarantined() != 1 {
			t.Errorf("%d folders are kept", n.quarantined())
		}
	})
}

// grown returns a cluster that began with one broker, and a copy of that broker's disk from then.
func grown(t *testing.T) (c *hosts, topic *metadata.Topic, copied *crashfs.FS) {
	c = newHosts(t, 1)
	topic = c.createOn("orders", 1)
	c.produceMany(topic, 0, 5)
	first := c.nodes[0]
	first.stop()
	copied = crashfs.New(99)
	copyDisk(t, copied, first.fs, "/data")
	first.start()
	c.ready()
	c.join()
	c.join()
	c.reassign(topic, 1, 2, 3)
	c.settledOn(topic, 1, 2, 3)
	c.produceMany(topic, 5, 10)
	first.stop()
	c.produceMany(topic, 10, 15)
	return c, topic, copied
}

// D14: a broker that was once alone returns with a copy of its disk from that time. On the copy it
// is the only voter of all groups, and knows no peers. It asks the brokers on its join list before
// it runs a replica, and learns that its disk is stale.
func TestCopyFromBeforeTheClusterGrew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, copied := grown(t)
		first := c.nodes[0]
		first.fs = copied
		first.start()
		before := first.host.Node.Incarnation()
		for range 1000 {
			if p, runs := first.host.Partition(topic.ID, 0); runs && p.Leadership().Leader && first.host.Node.Incarnation() == before {
				t.Fatal("a replica leads on an old copy of the disk")
			}
			time.Sleep(time.Millisecond)
		}
		c.ready()
		c.produceMany(topic, 15, 20)
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 20, 1, 2, 3)
	})
}

// Without a join list, the stale broker learns of the others when they connect, and stops. The next
// start joins them.
func TestCopyWithoutAJoinList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, copied := grown(t)
		first := c.nodes[0]
		first.fs = copied
		alone := func() {
			all := c.nodes
			c.nodes = all[:1]
			first.start()
			c.nodes = all
		}
		alone()
		testutil.Eventually(t, "the broker to stop", func() bool { return first.logs.Has(manager.ErrReplacedDisk.Error()) })
		first.stop()
		alone()
		c.ready()
		c.produceMany(topic, 15, 20)
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 20, 1, 2, 3)
	})
}

// The peer that tells the broker that its disk is stale has no majority to admit it.
func TestCopyStopsThoughItCannotJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, copied := grown(t)
		all, first := c.nodes, c.nodes[0]
		all[1].stop()
		all[2].stop()
		first.fs, c.nodes = copied, all[:1]
		first.start()
		c.nodes = all
		c.leader(topic, 0)
		before := first.host.Node.Incarnation()
		// A sync lets all other goroutines settle before the new incarnation. It must not sleep:
		// another writer of node.json would wait for a mutex, and the virtual clock for that
		// writer.
		first.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "node.json", Repeat: true, Do: func() {
			for range 1000 {
				runtime.Gosched()
			}
		}})
		all[1].start()
		testutil.Eventually(t, "the copy to be noticed", func() bool { return first.host.Node.Incarnation() != before })
		testutil.Eventually(t, "the broker to stop", first.host.Failed)
	})
}
