package monitor_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// workedRound is how soon the cluster must have responded.
const workedRound = 15 * time.Second

// startCluster returns three nodes that measure, of which the first leads the metadata, and a topic.
func startCluster(t *testing.T, avoid bool, partitions int, changes ...func(*host.Config)) (*hosttest.Cluster, *metadata.Topic) {
	c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
	changes = append(changes, func(config *host.Config) {
		config.Responses = func(*metadata.View) policies.Responses { return policies.Responses{AvoidImpaired: avoid} }
	})
	for _, n := range c.Nodes {
		n.Stop()
		testutil.Must(t, n.TryStart(changes...))
	}
	c.AwaitReady()
	topic := c.Create("t", partitions)
	time.Sleep(10 * time.Second)

	testutil.Eventually(t, "node 1 to lead the metadata", func() bool {
		if !c.Nodes[0].Host.Meta.Leads() {
			c.Nodes[0].Host.Meta.StartElection(func() {})
			time.Sleep(100 * time.Millisecond)
		}
		return c.Nodes[0].Host.Meta.Leads()
	})
	return c, topic
}

// leaders returns the leader that a node names to clients for each partition, and fails if it lacks one.
func leaders(n *hosttest.Node, topic *metadata.Topic) (nodes []metadata.NodeID) {
	n.Cluster.Helper()
	for i := range topic.Partitions {
		info, known := n.Host.Directory.Leader(topic.ID, int32(i))
		if !known {
			n.Cluster.Fatalf("node %d knows no leader of partition %d", n.ID, i)
		}
		nodes = append(nodes, info.Node)
	}
	return nodes
}

func eventKinds(n *hosttest.Node) (kinds []string) {
	for event := range n.Host.Meta.View().Events() {
		kinds = append(kinds, event.Kind)
	}
	return kinds
}

func TestSlowBrokerLeadsOnlyWhatNoOtherCan(t *testing.T) {
	for _, avoid := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c, topic := startCluster(t, avoid, 3)
			alone := c.CreateOn("alone", 1)
			sick, other := c.Nodes[0], c.Nodes[1]
			fault := sick.FS.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: ".sync", Repeat: true, Do: func() { time.Sleep(400 * time.Millisecond) }})

			time.Sleep(workedRound)
			if condition := other.Host.Conditions()[0]; condition.Reason != tags.SlowDisk || condition.Avoided != avoid {
				t.Fatalf("avoid %t: %+v", avoid, condition)
			}
			if slices.Contains(leaders(other, topic), 1) == avoid || sick.Host.Meta.Leads() == avoid {
				t.Errorf("avoid %t: the leaders are %v; node 1 leads the metadata: %t", avoid, leaders(other, topic), sick.Host.Meta.Leads())
			}
			c.Produce(alone, 0, 0)

			fault.Remove()
			time.Sleep(45 * time.Second)
			if kinds := eventKinds(other); !slices.Equal(kinds, []string{"impaired", "fit"}) {
				t.Errorf("the events are %v", kinds)
			}
		})
	}
}

func TestBothEndsOfABrokenLinkNameAllLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := startCluster(t, true, 3)
		c.Nodes[0].ChangeLinks(c.Network.Drop, c.Nodes[2])
		time.Sleep(workedRound)

		want := leaders(c.Nodes[1], topic)
		if slices.Contains(want, 3) || !slices.Contains(want, 1) || !c.Nodes[1].Host.Meta.Leads() {
			t.Errorf("the leaders are %v; node 2 leads the metadata: %t", want, c.Nodes[1].Host.Meta.Leads())
		}
		for _, n := range c.Nodes {
			if got := leaders(n, topic); !slices.Equal(got, want) {
				t.Errorf("node %d names %v, want %v", n.ID, got, want)
			}

			// Without node 2, the two ends are no majority.
			if margin := n.Host.Margin(); margin.Survives != tags.SurvivesNone || margin.Shortfalls[0].Reason != "broker 3 has a link that is broken or full" {
				t.Errorf("node %d has the margin %+v", n.ID, margin)
			}
		}
	})
}

// TestLeadershipsAreTakenFromABrokerThatCannotHandOver: no follower gets its last entry. With many
// partitions, its heartbeats and gossip are too large as well.
func TestLeadershipsAreTakenFromABrokerThatCannotHandOver(t *testing.T) {
	for _, partitions := range []int{3, 150} {
		synctest.Test(t, func(t *testing.T) {
			c, topic := startCluster(t, true, partitions)
			c.MoveLeaderTo(topic, 1)
			c.Nodes[0].ChangeLinks(func(from, to string) { c.Network.DropLarge(from, to, 1500) }, c.Nodes[1:]...)
			c.Leader(topic, 0).Propose(t.Context(), hosttest.PaddedBatch(0, 4000), replica.Guard{})

			time.Sleep(workedRound)
			for range 30 {
				if slices.Contains(leaders(c.Nodes[1], topic), 1) || c.Nodes[0].Host.Meta.Leads() {
					t.Fatalf("%d partitions: node 1 leads", partitions)
				}
				time.Sleep(time.Second)
			}
			if condition := c.Nodes[1].Host.Conditions()[0]; condition.State == tags.Fit {
				t.Errorf("%d partitions: %+v", partitions, condition)
			}
		})
	}
}

func TestFarBrokerIsFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, true, 1)
		c.Nodes[2].ChangeLinks(func(from, to string) { c.Network.Delay(from, to, 200*time.Millisecond) }, c.Nodes[:2]...)
		time.Sleep(time.Minute)
		if kinds := eventKinds(c.Nodes[0]); len(kinds) > 0 {
			t.Errorf("the events are %v", kinds)
		}
	})
}

func TestBrokerWhoseReadsHangLeadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := startCluster(t, true, 3)
		back := make(chan struct{})
		defer close(back)
		c.Nodes[0].FS.Inject(crashfs.Fault{Op: crashfs.OpRead, Repeat: true, Stall: back})

		time.Sleep(workedRound)
		if led := leaders(c.Nodes[1], topic); slices.Contains(led, 1) {
			t.Errorf("the leaders are %v, and the conditions %+v", led, c.Nodes[1].Host.Conditions())
		}
	})
}

func TestBrokerWhoseCertificateHasExpiredLeadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		end := time.Now().Add(time.Minute)
		c, topic := startCluster(t, true, 3, func(config *host.Config) {
			isFirst := config.Node == 1
			config.Faults = func(now time.Time) []tags.Impairment {
				if isFirst && now.After(end) {
					return []tags.Impairment{tags.ExpiredCertificate}
				}
				return nil
			}
		})

		time.Sleep(time.Until(end) + workedRound)
		condition := c.Nodes[1].Host.Conditions()[0]
		if led := leaders(c.Nodes[1], topic); slices.Contains(led, 1) || condition.Reason != tags.ExpiredCertificate {
			t.Errorf("the leaders are %v, and node 1 is %+v", led, condition)
		}
	})
}

// TestSlowBusyLeaderHandsOver: with two replicas, the other cannot take the leadership by itself.
func TestSlowBusyLeaderHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, true, 1)
		pair := c.CreateOn("pair", 1, 2)
		c.MoveLeaderTo(pair, 1)
		leader := c.Leader(pair, 0)
		fault := c.Nodes[0].FS.Inject(crashfs.Fault{Op: crashfs.OpSync, Repeat: true, Do: func() { time.Sleep(400 * time.Millisecond) }})
		defer fault.Remove()

		for end := time.Now().Add(workedRound); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			leader.Propose(t.Context(), hosttest.PaddedBatch(0, 100), replica.Guard{})
		}
		if led := leaders(c.Nodes[1], pair); led[0] != 2 {
			t.Errorf("node %d leads", led[0])
		}
	})
}

// TestFullBrokerComparesClocksOverASlowLink: a round trip is longer than a round, so each level of
// space has to wait for the one before.
func TestFullBrokerComparesClocksOverASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewOnVolumes(t, 1<<20, crashfs.New(1), crashfs.New(2), crashfs.New(3))
		full, others := c.Nodes[2], c.Nodes[:2]
		var drift atomic.Int64
		for _, n := range c.Nodes {
			n.FS.SetFree(1 << 30)
			testutil.Must(t, n.TryStart(func(config *host.Config) {
				config.Responses = func(*metadata.View) policies.Responses { return policies.Responses{} }
				if n != full {
					config.WallClock = func() time.Time { return time.Now().Add(time.Duration(drift.Load())) }
				}
			}))
		}
		c.AwaitReady()
		time.Sleep(15 * time.Second)
		full.ChangeLinks(func(from, to string) { c.Network.Delay(from, to, 700*time.Millisecond) }, others...)
		full.FS.SetFree(hosttest.DiskReserve)
		time.Sleep(30 * time.Second)

		for range 60 {
			drift.Add(int64(200 * time.Millisecond))
			time.Sleep(time.Second)
		}

		if skew, low := full.Host.Clock.Skew(), others[0].Host.Space.Low(full.ID); skew == 0 || !low {
			t.Errorf("it finds its clock %v off, and a peer knows that it is low: %t", skew, low)
		}
	})
}

// TestDrainedBrokerLeadsRatherThanAnImpairedOne: that holds also where the drained one could not depose it.
func TestDrainedBrokerLeadsRatherThanAnImpairedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, true, 1)
		pair := c.CreateOn("pair", 1, 2)
		c.MoveLeaderTo(pair, 1)
		c.Change(&metadata.DrainBroker{Node: 2, Drained: true})

		c.Nodes[0].FS.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: ".sync", Repeat: true, Do: func() { time.Sleep(400 * time.Millisecond) }})

		// The two learn the verdict up to a round apart, and until then node 2 may hand back.
		time.Sleep(workedRound)
		settled := c.Leader(pair, 0).Leadership().Term
		time.Sleep(time.Minute)

		if leader, elections := c.LedBy(pair, 0), c.Leader(pair, 0).Leadership().Term-settled; leader != 2 || elections != 0 {
			t.Errorf("node %d leads after %d further elections", leader, elections)
		}
	})
}

func TestIdleReplicaOnAFullDiskIsNoMargin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, true, 1, func(config *host.Config) { config.DiskReserve = hosttest.DiskReserve })
		c.Nodes[2].FS.SetFree(hosttest.DiskReserve)
		time.Sleep(workedRound)
		if margin := c.Nodes[0].Host.Margin(); margin.Survives != tags.SurvivesNone {
			t.Errorf("beside a full disk: %+v", margin)
		}

		c.Nodes[2].FS.SetFree(1 << 30)
		time.Sleep(workedRound)
		if margin := c.Nodes[0].Host.Margin(); margin.Survives != tags.SurvivesAnyBroker {
			t.Errorf("with room again: %+v", margin)
		}
	})
}

func TestIdleBrokerSparesItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := startCluster(t, true, 1)
		node := c.Nodes[0]

		var probes, delay atomic.Int64
		node.FS.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: ".sync", Repeat: true, Do: func() {
			probes.Add(1)
			time.Sleep(time.Duration(delay.Load()))
		}})
		probesIn := func(span time.Duration) int64 {
			before := probes.Load()
			time.Sleep(span)
			return probes.Load() - before
		}

		time.Sleep(70 * time.Second)
		if n := probesIn(time.Minute); n < 1 || n > 3 {
			t.Errorf("%d probes in an idle minute", n)
		}

		c.Produce(topic, 0, 0)
		if n := probesIn(10 * time.Second); n < 7 {
			t.Errorf("%d probes in the 10 s after a write", n)
		}

		time.Sleep(time.Minute)
		delay.Store(int64(400 * time.Millisecond))
		time.Sleep(40*time.Second + workedRound)
		if conditions := c.Nodes[1].Host.Conditions(); len(conditions) == 0 || conditions[0].Reason != tags.SlowDisk {
			t.Errorf("the slow disk of an idle broker is not found: %+v", conditions)
		}
	})
}
