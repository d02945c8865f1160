package additions_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/placement/additions"
	"github.com/millrace/millrace/replication/internal/placement/membership"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// addOn gives a topic one more partition, with replicas on these nodes.
func addOn(c *hosttest.Cluster, topic *metadata.Topic, nodes ...metadata.NodeID) {
	c.Helper()
	p := metadata.Partition{Automatic: true}
	for _, n := range nodes {
		b, _ := c.Running().Host.Meta.View().Broker(n)
		p.Replicas = append(p.Replicas, metadata.Replica{Node: n, Incarnation: uint64(datadir.NewIncarnation()), NodeIncarnation: b.Incarnation})
	}
	cmd := &metadata.AddPartitions{Topic: topic.ID, First: int32(len(latest(c, topic).Partitions)), Partitions: []metadata.Partition{p}}
	_, _, err := c.Running().Host.Meta.Change(c.BoundedContext(), cmd)
	testutil.Must(c, err)
}

// latest returns a topic as the first running node sees it now.
func latest(c *hosttest.Cluster, topic *metadata.Topic) *metadata.Topic {
	now, _ := c.Running().Host.Meta.View().Topic(topic.ID)
	return now
}

func announces(c *hosttest.Cluster, topic *metadata.Topic, count int) {
	c.Helper()
	testutil.Eventually(c.T, "the announcement", func() bool { return latest(c, topic).Announced() == count })
}

// A broker that missed an addition creates its replica when it returns, even though it has created
// those of a later topic and learns of the addition from a snapshot. With another disk it must not.
func TestBrokerIsAwayForAnAddition(t *testing.T) {
	for _, wiped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := hosttest.New(t, 3)
			topic, late := c.CreateOn("orders", 1, 2, 3), c.Nodes[2]
			late.AwaitReplica(c.CreateOn("later", 1, 2, 3), 0)
			if late.Stop(); wiped {
				late.Wipe()
			}
			addOn(c, topic, 3, 1, 2)
			first := latest(c, topic).Partitions[1].Replicas[0]
			announces(c, topic, 2)
			c.Produce(topic, 1, 0)
			for _, n := range c.Nodes[:2] {
				n.LengthenMetadata(3)
				n.SnapshotMetadata()
			}
			late.Start()
			c.AwaitEqualLogs(topic, 1, 1, 1, 2, 3)
			if now := latest(c, topic).Partitions[1].Replicas[0]; (now != first) != wiped {
				t.Errorf("wiped %t: replica %+v after %+v", wiped, now, first)
			}
		})
	}
}

// If an added replica were created again, it would assign offset 0 a second time.
func TestAddedReplicaIsCreatedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic, n := c.CreateOn("orders", 1), c.Nodes[2]
		addOn(c, topic, n.ID)
		c.Produce(topic, 1, 0)
		folder := n.ReplicaDir(topic, 1)
		n.Stop()
		testutil.Must(t, n.FS.RemoveAll(folder), n.FS.Remove("/data/votes.log"))
		n.Start()
		testutil.Eventually(t, "the replica to be missed", func() bool { return errors.Is(n.Host.ReplicaFailed(topic.ID, 1), replicaset.ErrLostReplica) })
	})
}

// Added partitions are announced only once they have leaders, even across restarts of all brokers,
// but the wait is bounded.
func TestAddedPartitionsWaitForLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic, late := c.CreateOn("orders", 1), c.Nodes[2]
		late.Stop()
		addOn(c, topic, late.ID)
		addOn(c, topic, 2)
		for _, n := range c.Nodes[:2] {
			n.Stop()
			n.Start()
		}
		c.AwaitReady()
		time.Sleep(time.Second) // virtual
		if got := latest(c, topic).Announced(); got != 1 {
			t.Fatalf("%d partitions are announced", got)
		}
		late.Start()
		announces(c, topic, 3)
		late.Stop()
		addOn(c, topic, late.ID)
		for _, n := range c.Nodes[:2] { // one of them leads the metadata group
			h := n.Host
			h.Start(additions.New(additions.Config{Node: n.ID, Metadata: h.Meta, Leaders: h.Leaders, Logger: n.Logger(), MaxWait: time.Second}).Run)
		}
		announces(c, topic, 4)
	})
}

// After a crash, the added partition is either absent, or gets announced and accepts writes.
func TestCrashInAddingPartitions(t *testing.T) {
	var topic *metadata.Topic
	wrecks := hosttest.CrashPoints(t, "partitions", func(n *hosttest.Node) func() {
		topic = n.StartAndWrite("events", 1)
		return func() {
			addOn(n.Cluster, topic, n.ID)
			announces(n.Cluster, topic, 2)
			n.Cluster.Produce(topic, 1, 7)
		}
	})
	hosttest.StartOnEach(t, wrecks, func(n *hosttest.Node, done bool) {
		n.RequireWritten(topic)
		if now := latest(n.Cluster, topic); done || len(now.Partitions) == 2 {
			announces(n.Cluster, topic, 2)
			if !done {
				n.Cluster.Produce(topic, 1, 7)
			}
			n.RequireWritten(now)
		}
	})
}

// Recovered metadata does not know an added partition, and may have another with its number. The
// broker with the only copy stops the replica when it learns that, and keeps the copy.
func TestForgottenPartitionIsKept(t *testing.T) {
	for _, namesake := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := hosttest.New(t, 5)
			topic, survivor, only := c.CreateOn("orders", 1), c.Nodes[0], c.Nodes[4]
			var stopped atomic.Bool
			only.Stop()
			testutil.Must(t, only.TryStart(func(config *host.Config) {
				config.Fatal = func(err error) { stopped.CompareAndSwap(false, errors.Is(err, metagroup.ErrLeaderLacksHistory)) }
			}))
			c.AwaitReady()
			survivor.Stop()
			addOn(c, topic, only.ID)
			c.Produce(topic, 1, 0)
			only.ChangeLinks(c.Network.Cut, c.Nodes[:4]...)
			for _, n := range c.Nodes[1:4] {
				n.Stop()
			}
			testutil.Must(t, survivor.RecoverMetadata(2, 3, 4))
			survivor.Start()
			survivor.LengthenMetadata(20) // beyond the end of the other log
			if namesake {
				addOn(c, topic, survivor.ID)
				announces(c, topic, 2)
			}
			survivor.SnapshotMetadata()
			c.Network.RestoreAll()
			testutil.Eventually(t, "the broker to stop", stopped.Load)
			only.Stop()
			only.Start()
			testutil.Eventually(t, "the folder to be set aside", func() bool { return only.Quarantined() == 1 })
		})
	}
}

// moveAdded gives partition 1 replicas on these nodes, and waits until it has no others.
func moveAdded(c *hosttest.Cluster, topic *metadata.Topic, nodes ...metadata.NodeID) {
	c.Helper()
	meta := c.Running().Host.Meta
	_, _, err := meta.Change(c.BoundedContext(), meta.View().Reassign(latest(c, topic), 1, nodes, func() uint64 { return uint64(datadir.NewIncarnation()) }))
	testutil.Must(c, err)
	testutil.Eventually(c.T, "the move", func() bool { return latest(c, topic).Partitions[1].IsSettled() })
}

// removesAdded waits until the directory of partition 1 is deleted, and not quarantined.
func removesAdded(n *hosttest.Node, topic *metadata.Topic) {
	n.Cluster.Helper()
	testutil.Eventually(n.Cluster.T, fmt.Sprintf("node %d to remove the folder", n.ID), func() bool {
		_, err := n.FS.Mount().Stat(n.ReplicaDir(topic, 1))
		return err != nil
	})
	if n.Quarantined() > 0 {
		n.Cluster.Errorf("node %d has set a folder aside", n.ID)
	}
}

// An added partition moves away from a running broker and a stopped one, and back to both.
func TestAddedPartitionMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 4)
		topic, away := c.CreateOn("orders", 1), c.Nodes[2]
		addOn(c, topic, 2, 3, 4)
		c.Produce(topic, 1, 0)
		c.AwaitEqualLogs(topic, 1, 1, 2, 3, 4)
		away.Stop()
		moveAdded(c, topic, 1, 4)
		c.Produce(topic, 1, 1)
		away.Start()
		removesAdded(away, topic)
		removesAdded(c.Nodes[1], topic)
		moveAdded(c, topic, 2, 3)
		for _, n := range c.Nodes {
			n.Stop()
			n.Start()
		}
		c.Produce(topic, 1, 2)
		c.AwaitEqualLogs(topic, 1, 3, 2, 3)
	})
}

// The decommissioned broker is down, and has never created its replica.
func TestDecommissionAfterAnAddition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 4)
		topic, gone, meta := c.CreateOn("orders", 1), c.Nodes[3], c.Nodes[0].Host.Meta
		broker, _ := meta.View().Broker(gone.ID)
		forget := &metadata.UnregisterBroker{Node: gone.ID, Incarnation: broker.Incarnation}
		gone.Stop()
		addOn(c, topic, 4, 2, 3)
		c.Produce(topic, 1, 0)
		c.Change(&metadata.DrainBroker{Node: gone.ID, Drained: true})
		if meta.View().Try(forget) == nil {
			t.Fatal("a broker with a replica can be forgotten")
		}
		moveAdded(c, topic, 1, 2, 3)
		c.Change(forget)
		c.Produce(topic, 1, 1)
		c.AwaitEqualLogs(topic, 1, 2, 1, 2, 3)
	})
}

// A new broker gets two of four partitions, so at least one that was added.
func TestAddedPartitionsAreRebalanced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		c.Nodes[0].Stop()
		c.Rebalance = policies.Rebalance{Fill: true, Quiet: 200 * time.Millisecond, Bytes: 1}
		c.Nodes[0].Start()
		c.AwaitReady()
		topic := c.CreateOn("orders", 1)
		for range 3 {
			addOn(c, topic, 1)
		}
		for p := range int32(4) {
			c.Produce(topic, p, 0)
		}
		c.Join()
		testutil.Eventually(t, "the new broker to have its share", func() bool {
			view := c.Running().Host.Meta.View()
			b, ok := view.Broker(2)
			return ok && b.Filled && view.ReplicaCounts()[2] == 2 && hosttest.CountUnsettled(view) == 0
		})
		for i, p := range latest(c, topic).Partitions {
			c.Produce(topic, int32(i), 1)
			c.AwaitEqualLogs(topic, int32(i), 2, p.Replicas[0].Node)
		}
	})
}

// A loop that reads the view and then the local replicas may find one that was added in between.
func TestViewFromBeforeAnAddition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		topic, h := c.CreateOn("orders", 1), c.Nodes[0].Host
		before := h.Meta.View()
		addOn(c, topic, 1)
		c.Produce(topic, 1, 0)
		h.Start(membership.New(membership.Config{
			Replicas: h.Replicas, Metadata: staleMetadata{h.Meta, before}, Logger: c.Nodes[0].Logger(),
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
