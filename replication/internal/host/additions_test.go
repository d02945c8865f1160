package host

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/additions"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// addOn gives a topic one more partition, with replicas on these nodes.
func (c *hosts) addOn(topic *metadata.Topic, nodes ...metadata.NodeID) {
	c.Helper()
	var p metadata.Partition
	for _, n := range nodes {
		b, _ := c.running().host.Meta().View().Broker(n)
		p.Replicas = append(p.Replicas, metadata.Replica{Node: n, Incarnation: uint64(datadir.NewIncarnation()), NodeIncarnation: b.Incarnation})
	}
	cmd := &metadata.AddPartitions{Topic: topic.ID, First: int32(len(c.latest(topic).Partitions)), Partitions: []metadata.Partition{p}}
	_, _, err := c.running().host.Meta().Change(c.patience(), cmd)
	testutil.Must(c, err)
}

// latest is a topic as the first node that runs has it now.
func (c *hosts) latest(topic *metadata.Topic) *metadata.Topic {
	now, _ := c.running().host.Meta().View().Topic(topic.ID)
	return now
}

func (c *hosts) announces(topic *metadata.Topic, count int) {
	c.Helper()
	testutil.Eventually(c.T, "the announcement", func() bool { return c.latest(topic).Announced() == count })
}

// TestBrokerIsAwayForAnAddition: it makes its replica when it is back, though it has made those of
// a later topic, and though it hears of it by a snapshot. With another disk it must not.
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

// TestAddedReplicaIsMadeOnce: made again, it would give out offset 0 a second time.
func TestAddedReplicaIsMadeOnce(t *testing.T) {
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

// TestAddedPartitionsWaitForLeaders: also when all brokers restart meanwhile, but not for ever.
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
			h.start(additions.New(additions.Config{Node: n.id, Metadata: h.meta, Leaders: h.leaders, Logger: h.logger, MaxWait: time.Second}).Run)
		}
		c.announces(topic, 4)
	})
}

// TestCrashInAddingPartitions: the partition is not there, or comes to be announced and written to.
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

// TestForgottenPartitionIsKept: recovered metadata does not know an added partition, and may have
// another of its number. The broker with the only copy stops when it is told, and keeps that.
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
