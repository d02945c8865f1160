package host

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/manager"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// deaf makes a node refuse one of the metadata group's methods until hear is called.
func (n *hostNode) deaf(method transport.Method) (hear func()) {
	n.host.mux.Handle(method, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
	handler := n.host.meta.Handlers()[method]
	return sync.OnceFunc(func() { n.host.mux.Handle(method, handler) })
}

// reconciled returns after the node has looked at its replicas at least once more:
// the poke has room for one, so the third is taken only when the loop is back from
// the look that the first one asked for.
func (n *hostNode) reconciled() {
	n.cluster.Helper()
	for range 3 {
		select {
		case manager.Inspect(n.host.reconciler).Wake() <- struct{}{}:
		case <-time.After(testutil.Timeout):
			n.cluster.Fatal("the node does not look at its replicas")
		}
	}
}

// TestReplicaIsSilentBeforeThisStartIsRegistered: the disk may be an old copy that
// has forgotten votes and acknowledgements. Only the registered start counter tells,
// so a view that knows the replica is not enough to let it speak.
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
			view := n.host.Meta().View()
			_, topicKnown := view.Topic(topic.ID)
			_, known := view.Broker(n.id)
			return topicKnown && known
		})
		if broker, _ := n.host.Meta().View().Broker(n.id); broker.Start >= n.host.node.Starts() {
			t.Fatalf("start %d is registered already: the test proves nothing", n.host.node.Starts())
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

// TestReplicaIsSilentOnACopyOfTheDisk: the copy was made before the last start, so that
// its own start has the number of one that is registered, of another process. What that
// one acknowledged the copy does not hold.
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
			testutil.Forgetful(peer.host.mux, peer.host.config.RPCAddress)
			peer.deaf(transport.MethodMetaChange)
		}
		n.start()
		testutil.Eventually(t, "the registration of the other process at the copy", func() bool {
			view := n.host.Meta().View()
			_, topicKnown := view.Topic(topic.ID)
			broker, ok := view.Broker(n.id)
			return topicKnown && ok && broker.Start >= n.host.node.Starts()
		})
		n.reconciled()
		if _, runs := n.host.Partition(topic.ID, 0); runs {
			t.Error("a replica speaks on an old copy of its disk")
		}
	})
}

// TestDiskThatBecomesAnotherEndsTheBroker: its replicas have spoken for the disk it
// was, and would go on doing so.
func TestDiskThatBecomesAnotherEndsTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		c.produce(c.create("orders", 1), 0, 1)
		testutil.Must(t, n.host.node.Reincarnate())
		n.reconciled()
		if !n.logs.Has("storage failed") || !n.logs.Has(manager.ErrReplacedDisk.Error()) {
			t.Error("the replicas of a disk that is another one now go on")
		}
	})
}

// TestNothingIsRemovedBeforeTheNodeCaughtUp: of its metadata a node that starts has
// a part. What it does not know there is not garbage, and a delete record acts only
// once this start has heard the leader's commit index.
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
			view := n.host.Meta().View()
			_, deleted := view.Deletion(topic.ID)
			broker, ok := view.Broker(n.id)
			return deleted && ok && broker.Start >= n.host.node.Starts()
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

// TestReplicaOfAFormerIncarnationIsReplaced: a node that lost its part of the metadata
// group is another one, whose replicas, complete as they are with folder and vote, may
// be as old as what it lost.
func TestReplicaOfAFormerIncarnationIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 5)
		n := c.nodes[1]
		n.hasReplica(topic, 0)
		before, replica := n.host.Incarnation(), c.incarnation(topic, 2)
		n.stop()
		testutil.Must(t, n.fs.RemoveAll("/data/metadata"))
		n.start()
		c.ready()
		if n.host.Incarnation() == before {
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
