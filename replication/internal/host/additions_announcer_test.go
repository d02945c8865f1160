package host

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/additions"
	"github.com/millrace/millrace/replication/internal/balancer"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// addOn gives a topic one more partition, with replicas on these nodes.
func (c *hosts) addOn(topic *metadata.Topic, nodes ...metadata.NodeID) {
	c.Helper()
	var p metadata.Partition
	for _, n := range nodes {
		b, _ := c.running().host.Meta.View().Broker(n)
		p.Replicas = append(p.Replicas, metadata.Replica{Node: n, Incarnation: uint64(datadir.NewIncarnation()), NodeIncarnation: b.Incarnation})
	}
	cmd := &metadata.AddPartitions{Topic: topic.ID, First: int32(len(c.latest(topic).Partitions)), Partitions: []metadata.Partition{p}}
	_, _, err := c.running().host.Meta.Change(c.patience(), cmd)
	testutil.Must(c, err)
}

// latest returns a topic as the first running node sees it now.
func (c *hosts) latest(topic *metadata.Topic) *metadata.Topic {
	now, _ := c.running().host.Meta.View().Topic(topic.ID)
	return now
}

func (c *hosts) announces(topic *metadata.Topic, count int) {
	c.Helper()
	testutil.Eventually(c.T, "the announcement", func() bool { return c.latest(topic).Announced() == count })
}

// A broker that missed an addition creates its replica when it returns, even though it has created
// those of a later topic and learns of the addition from a snapshot. With another disk it must not.
func TestBrokerIsAwayForAnAddition(t *testing.T) {
	for _, wiped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newHosts(t, 3)
			topic, late := c.createOn("orders", 1, 2, 3), c.nodes[2]
			late.hasReplica(c.createOn("later", 1, 2, 3), 0)
			if late.stop(); wiped {
				late.wipe()
			}
			c.addOn(topic, 3, 1, 2)
			first := c.latest(topic).Partitions[1].Replicas[0]
			c.announces(topic, 2)
			c.produce(topic, 1, 0)
			for _, n := range c.nodes[:2] {
				n.lengthenMetadata(3)
				n.snapshotMetadata()
			}
			late.start()
			c.equal(topic, 1, 1, 1, 2, 3)
			if now := c.latest(topic).Partitions[1].Replicas[0]; (now != first) != wiped {
				t.Errorf("wiped %t: replica %+v after %+v", wiped, now, first)
			}
		})
	}
}

// If an added replica were created again, it would assign offset 0 a second time.
func TestAddedReplicaIsCreatedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic, n := c.createOn("orders", 1), c.nodes[2]
		c.addOn(topic, n.id)
		c.produce(topic, 1, 0)
		folder := n.folder(topic, 1)
		n.stop()
		testutil.Must(t, n.fs.RemoveAll(folder), n.fs.Remove("/data/votes.log"))
		n.start()
		testutil.Eventually(t, "the replica to be missed", func() bool { return errors.Is(n.host.ReplicaFailed(topic.ID, 1), replicaset.ErrLostReplica) })
	})
}

// Added partitions are announced only once they have leaders, even across restarts of all brokers,
// but the wait is bounded.
func TestAddedPartitionsWaitForLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic, late := c.createOn("orders", 1), c.nodes[2]
		late.stop()
		c.addOn(topic, late.id)
		c.addOn(topic, 2)
		for _, n := range c.nodes[:2] {
			n.stop()
			n.start()
		}
		c.ready()
		time.Sleep(time.Second) // virtual
		if got := c.latest(topic).Announced(); got != 1 {
			t.Fatalf("%d partitions are announced", got)
		}
		late.start()
		c.announces(topic, 3)
		late.stop()
		c.addOn(topic, late.id)
		for _, n := range c.nodes[:2] { // one of them leads the metadata group
			h := n.host
			h.start(additions.New(additions.Config{Node: n.id, Metadata: h.Meta, Leaders: h.Leaders, Logger: h.logger, MaxWait: time.Second}).Run)
		}
		c.announces(topic, 4)
	})
}

// After a crash, the added partition is either absent, or gets announced and accepts writes.
func TestCrashInAddingPartitions(t *testing.T) {
	var topic *metadata.Topic
	wrecks := wrecksOf(t, "partitions", func(n *hostNode) func() {
		topic = n.written("events", 1)
		return func() {
			n.cluster.addOn(topic, n.id)
			n.cluster.announces(topic, 2)
			n.cluster.produce(topic, 1, 7)
		}
	})
	startOnEach(t, wrecks, func(n *hostNode, done bool) {
		n.hasWritten(topic)
		if now := n.cluster.latest(topic); done || len(now.Partitions) == 2 {
			n.cluster.announces(topic, 2)
			if !done {
				n.cluster.produce(topic, 1, 7)
			}
			n.hasWritten(now)
		}
	})
}

// Recovered metadata does not know an added partition, and may have another with its number. The
// broker with the only copy stops the replica when it learns that, and keeps the copy.
func TestForgottenPartitionIsKept(t *testing.T) {
	for _, namesake := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newHosts(t, 5)
			topic, survivor, only := c.createOn("orders", 1), c.nodes[0], c.nodes[4]
			var stopped atomic.Bool
			only.stop()
			testutil.Must(t, only.tryStart(func(config *Config) {
				config.Fatal = func(err error) { stopped.CompareAndSwap(false, errors.Is(err, metagroup.ErrLeaderLacksHistory)) }
			}))
			c.ready()
			survivor.stop()
			c.addOn(topic, only.id)
			c.produce(topic, 1, 0)
			only.between(c.network.Cut, c.nodes[:4]...)
			for _, n := range c.nodes[1:4] {
				n.stop()
			}
			testutil.Must(t, survivor.recoverMetadata(2, 3, 4))
			survivor.start()
			survivor.lengthenMetadata(20) // beyond the end of the other log
			if namesake {
				c.addOn(topic, survivor.id)
				c.announces(topic, 2)
			}
			survivor.snapshotMetadata()
			c.network.RestoreAll()
			testutil.Eventually(t, "the broker to stop", stopped.Load)
			only.stop()
			only.start()
			testutil.Eventually(t, "the folder to be set aside", func() bool { return only.quarantined() == 1 })
		})
	}
}

// moveAdded gives partition 1 replicas on these nodes, and waits until it has no others.
func (c *hosts) moveAdded(topic *metadata.Topic, nodes ...metadata.NodeID) {
	c.Helper()
	meta := c.running().host.Meta
	_, _, err := meta.Change(c.patience(), meta.View().Reassign(c.latest(topic), 1, nodes, func() uint64 { return uint64(datadir.NewIncarnation()) }))
	testutil.Must(c, err)
	testutil.Eventually(c.T, "the move", func() bool { return c.latest(topic).Partitions[1].IsSettled() })
}

// removesAdded waits until the directory of partition 1 is deleted, and not quarantined.
func (n *hostNode) removesAdded(topic *metadata.Topic) {
	n.cluster.Helper()
	testutil.Eventually(n.cluster.T, fmt.Sprintf("node %d to remove the folder", n.id), func() bool {
		_, err := n.fs.Mount().Stat(n.folder(topic, 1))
		return err != nil
	})
	if n.quarantined() > 0 {
		n.cluster.Errorf("node %d has set a folder aside", n.id)
	}
}

// An added partition moves away from a running broker and a stopped one, and back to both.
func TestAddedPartitionMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic, away := c.createOn("orders", 1), c.nodes[2]
		c.addOn(topic, 2, 3, 4)
		c.produce(topic, 1, 0)
		c.equal(topic, 1, 1, 2, 3, 4)
		away.stop()
		c.moveAdded(topic, 1, 4)
		c.produce(topic, 1, 1)
		away.start()
		away.removesAdded(topic)
		c.nodes[1].removesAdded(topic)
		c.moveAdded(topic, 2, 3)
		for _, n := range c.nodes {
			n.stop()
			n.start()
		}
		c.produce(topic, 1, 2)
		c.equal(topic, 1, 3, 2, 3)
	})
}

// The decommissioned broker is down, and has never created its replica.
func TestDecommissionAfterAnAddition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 4)
		topic, gone, meta := c.createOn("orders", 1), c.nodes[3], c.nodes[0].host.Meta
		broker, _ := meta.View().Broker(gone.id)
		forget := &metadata.UnregisterBroker{Node: gone.id, Incarnation: broker.Incarnation}
		gone.stop()
		c.addOn(topic, 4, 2, 3)
		c.produce(topic, 1, 0)
		c.change(&metadata.DrainBroker{Node: gone.id, Drained: true})
		if meta.View().Try(forget) == nil {
			t.Fatal("a broker with a replica can be forgotten")
		}
		c.moveAdded(topic, 1, 2, 3)
		c.change(forget)
		c.produce(topic, 1, 1)
		c.equal(topic, 1, 2, 1, 2, 3)
	})
}

// A new broker gets two of four partitions, so at least one that was added.
func TestAddedPartitionsAreRebalanced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		c.nodes[0].stop()
		c.rebalance = balancer.Rebalance{Fill: true, Quiet: 200 * time.Millisecond, Bytes: 1}
		c.nodes[0].start()
		c.ready()
		topic := c.createOn("orders", 1)
		for range 3 {
			c.addOn(topic, 1)
		}
		for p := range int32(4) {
			c.produce(topic, p, 0)
		}
		c.join()
		testutil.Eventually(t, "the new broker to have its share", func() bool {
			view := c.running().host.Meta.View()
			b, ok := view.Broker(2)
			return ok && b.Filled && view.ReplicaCounts()[2] == 2 && countUnsettled(view) == 0
		})
		for i, p := range c.latest(topic).Partitions {
			c.produce(topic, int32(i), 1)
			c.equal(topic, int32(i), 2, p.Replicas[0].Node)
		}
	})
}

// A loop that reads the view and then the local replicas may find one that was added in between.
func TestViewFromBeforeAnAddition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		topic, h := c.createOn("orders", 1), c.nodes[0].host
		before := h.Meta.View()
		c.addOn(topic, 1)
		c.produce(topic, 1, 0)
		h.start(membership.New(membership.Config{
			Replicas: h.Replicas, Metadata: staleMetadata{h.Meta, before}, Logger: h.logger,
			Leaders: publishSpy{h.Leaders, func() { t.Error("a partition has drifted from a view that does not know it") }},
		}).Run)
		time.Sleep(2 * membership.DriftInterval) // virtual
	})
}

// staleMetadata is a metadata group whose view never changes.
type staleMetadata struct {
	membership.Metadata
	view *metadata.View
}

func (m staleMetadata) View() *metadata.View { return m.view }

// publishSpy sees each partition for which a membership.Controller considers a step.
type publishSpy struct {
	membership.Leaders
	published func()
}

func (s publishSpy) Publish(*replica.Replica) { s.published() }
