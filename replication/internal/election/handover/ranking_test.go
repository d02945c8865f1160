package handover_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// TestEveryWayOfLosingALeaderPassesOverADrainedBroker: node 2 is next in the order of the replicas,
// and its log is as long as any. Node 3 must lead after one election, and not by way of node 2.
func TestEveryWayOfLosingALeaderPassesOverADrainedBroker(t *testing.T) {
	ways := map[string]func(c *hosttest.Cluster, topic *metadata.Topic){
		"it dies":  func(c *hosttest.Cluster, _ *metadata.Topic) { c.Nodes[0].Kill() },
		"it stops": func(c *hosttest.Cluster, _ *metadata.Topic) { c.Nodes[0].Host.Mover.HandOverAll(c.Context()) },
		"it is drained too": func(c *hosttest.Cluster, _ *metadata.Topic) {
			c.Change(&metadata.DrainBroker{Node: 1, Drained: true})
		},
		"its replica is removed": func(c *hosttest.Cluster, topic *metadata.Topic) { c.Reassign(topic, 2, 3) },
		"its disk hangs": func(c *hosttest.Cluster, topic *metadata.Topic) {
			hang := func() { <-c.Context().Done() }
			c.Nodes[0].FS.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/orders/", Repeat: true, Do: hang})
			c.Leader(topic, 0).Propose(c.Context(), hosttest.PaddedBatch(1, 100), replica.Guard{})
		},
	}

	for name, loseLeader := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
				topic := c.CreateOn("orders", 1, 2, 3)
				c.MoveLeaderTo(topic, 1)
				c.Produce(topic, 0, 0)
				c.Change(&metadata.DrainBroker{Node: 2, Drained: true})
				time.Sleep(time.Second)
				before := c.Leader(topic, 0).Leadership().Term

				loseLeader(c, topic)

				third := hosttest.PartitionOn(t, c.Nodes[2], topic)
				testutil.Eventually(t, "node 3 to lead", func() bool { return third.Leadership().Ready })
				if elections := third.Leadership().Term - before; elections != 1 {
					t.Errorf("that took %d elections", elections)
				}
			})
		})
	}
}

func TestRestartedGroupPassesOverADrainedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		topic := c.CreateOn("orders", 1, 2, 3)
		c.Change(&metadata.DrainBroker{Node: 1, Drained: true})
		c.AwaitLedBy(topic, 0, 2)
		time.Sleep(time.Second)
		before := c.Leader(topic, 0).Leadership().Term

		for _, n := range c.Nodes {
			n.Stop()
		}
		for _, n := range c.Nodes {
			n.Start()
		}

		c.AwaitLedBy(topic, 0, 2)
		if elections := c.Leader(topic, 0).Leadership().Term - before; elections != 1 {
			t.Errorf("that took %d elections", elections)
		}
	})
}

func TestMetadataLeavesADrainedBrokerAndStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		meta := c.Nodes[0].Host.Meta
		first, _ := meta.Leader()
		next := first%3 + 1
		c.Change(&metadata.DrainBroker{Node: next, Drained: true})
		before := meta.LogEnd().Term

		c.Change(&metadata.DrainBroker{Node: first, Drained: true})
		time.Sleep(time.Minute)

		leader, _ := meta.Leader()
		if elections := meta.LogEnd().Term - before; leader == first || leader == next || elections != 1 {
			t.Errorf("brokers %d and %d are drained, and %d leads after %d elections", first, next, leader, elections)
		}
	})
}

// delayLinks gives each link a round trip of 2 ms, in which two campaigns can cross.
func delayLinks(c *hosttest.Cluster) {
	for i, n := range c.Nodes {
		n.ChangeLinks(func(from, to string) { c.Network.Delay(from, to, time.Millisecond) }, c.Nodes[i+1:]...)
	}
}

// TestMetadataStaysWithTheOnlyBrokerThatReachesAll: that broker is drained, and so should give its vote
// to the fourth, which the other two voters do not reach.
func TestMetadataStaysWithTheOnlyBrokerThatReachesAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 4, raftutil.Timings{})
		for _, n := range c.Nodes {
			n.Stop()
			testutil.Must(t, n.TryStart(func(config *host.Config) {
				config.Responses = func(*metadata.View) policies.Responses { return policies.Responses{AvoidImpaired: true} }
			}))
		}
		c.AwaitReady()
		delayLinks(c)
		time.Sleep(10 * time.Second)

		voters := c.Nodes[0].Host.Meta.Voters()
		fourth := slices.IndexFunc(c.Nodes, func(n *hosttest.Node) bool { return !slices.Contains(voters, n.ID) })
		c.Nodes[fourth].ChangeLinks(c.Network.Drop, c.Nodes[voters[1]-1], c.Nodes[voters[2]-1])
		time.Sleep(20 * time.Second)
		meta := c.Nodes[voters[0]-1].Host.Meta
		before := meta.LogEnd().Term

		c.Change(&metadata.DrainBroker{Node: voters[0], Drained: true})
		time.Sleep(20 * time.Second)

		if elections := meta.LogEnd().Term - before; elections > 0 || !meta.Leads() {
			t.Errorf("after %d elections, the drained broker leads: %t", elections, meta.Leads())
		}
	})
}

// TestVotersThatRankEachOtherDifferentlyStillElect: both take themselves for the first choice.
func TestVotersThatRankEachOtherDifferentlyStillElect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		topic := c.CreateOn("orders", 1, 2, 3)
		c.MoveLeaderTo(topic, 1)
		c.Produce(topic, 0, 0)
		delayLinks(c)
		time.Sleep(2 * time.Second)

		c.Nodes[2].Host.Space.SetLevelOf(2, diskspace.Low, time.Hour)
		c.Nodes[0].Kill()
		time.Sleep(1200 * time.Millisecond)

		if !hosttest.PartitionOn(t, c.Nodes[1], topic).Leadership().Ready {
			t.Error("the second election has not gone by the order of the replicas")
		}
	})
}
