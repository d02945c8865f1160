package failover_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// TestSlowSyncsCauseNoElections (D17): where each sync takes 200 ms, nearly every group
// elects its first leader at once, though all do it at the same time, and keeps it for
// ten minutes in which it is written to.
func TestSlowSyncsCauseNoElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		for _, n := range c.Nodes {
			n.FS.Inject(crashfs.Fault{Op: crashfs.OpSync, Repeat: true, Do: func() { time.Sleep(200 * time.Millisecond) }})
		}
		const partitions = 16
		topic := c.Create("orders", partitions)
		for p := range int32(partitions) {
			testutil.Eventually(t, "a leader", func() bool { return c.LedBy(topic, p) != raftutil.NoLeader })
		}
		first, again := terms(c, topic), 0
		for _, term := range first {
			if term > slices.Min(first) {
				again++
			}
		}
		if again > partitions/4 {
			t.Errorf("%d of %d groups needed more than one election: terms %v", again, partitions, first)
		}
		for v := range uint64(20) {
			for p := range int32(partitions) {
				c.Produce(topic, p, v)
			}
			time.Sleep(30 * time.Second)
		}
		elections := uint64(0)
		for p, term := range terms(c, topic) {
			elections += term - first[p]
		}
		if elections > 1 {
			t.Errorf("%d elections in ten minutes: terms %v, and %v before", elections, terms(c, topic), first)
		}
	})
}

// terms are the latest terms of a topic's partitions that are known.
func terms(c *hosttest.Cluster, topic *metadata.Topic) (terms []uint64) {
	for p := range topic.Partitions {
		latest := uint64(0)
		for _, n := range c.Nodes {
			info, _ := n.Host.Leaders.Leader(topic.ID, int32(p))
			latest = max(latest, uint64(info.Term))
		}
		terms = append(terms, latest)
	}
	return terms
}

// TestNewGroupElectsOnce: the preferred replica leads after one election, though its broker is
// late with making it, and the votes take longer than anybody waits for a peer's word.
func TestNewGroupElectsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		for _, n := range c.Nodes {
			fault := crashfs.Fault{Op: crashfs.OpSync, PathContains: "votes", Repeat: true, Do: func() { time.Sleep(200 * time.Millisecond) }}
			if n.ID == 2 {
				fault = crashfs.Fault{Op: crashfs.OpSync, PathContains: "manifest", Do: func() { time.Sleep(900 * time.Millisecond) }}
			}
			n.FS.Inject(fault)
		}
		topic := c.CreateOn("orders", 2, 3, 1)
		testutil.Eventually(t, "a leader", func() bool { return c.LedBy(topic, 0) != raftutil.NoLeader })
		if leader, term := c.LedBy(topic, 0), terms(c, topic)[0]; leader != 2 || term != 2 {
			t.Errorf("node %d leads in term %d, want node 2 in term 2", leader, term)
		}
	})
}

// TestCampaignInASpentTermIsRepeated: the only other voter had begun an election when all went
// down. Its vote of the next term is given, so that there is nothing to wait for in that one.
func TestCampaignInASpentTermIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		topic := c.CreateOn("orders", 1, 2)
		c.ProduceMany(topic, 0, 5)
		c.AwaitEqualLogs(topic, 0, 5, 1, 2)
		first, second := c.Nodes[0], c.Nodes[1]
		first.Stop()
		testutil.Must(t, replica.Inspect(hosttest.PartitionOn(t, second, topic)).Transport().Campaign(t.Context()))
		synctest.Wait()
		second.Stop()
		second.Start()
		second.AwaitReplica(topic, 0)
		first.Start()
		first.AwaitReplica(topic, 0)
		begun := time.Now()
		c.Leader(topic, 0)
		if took := time.Since(begun); took > 2*timing.PeerGrace {
			t.Errorf("a leader after %v", took)
		}
	})
}

// TestStalledDisksDelayAFailoverLittle: the disks of both survivors stall just as the leader dies, as
// when they share a device. The second choice does not know that yet, campaigns too, and splits the
// vote. The disks then look slow, but the next election must not wait for that.
func TestStalledDisksDelayAFailoverLittle(t *testing.T) {
	// The longest pause between two polls, and an election.
	const limit = 3 * time.Second

	for _, stall := range []time.Duration{500 * time.Millisecond, time.Second, 3 * time.Second} {
		t.Run(stall.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if took := failoverAfterStall(t, stall); took > limit {
					t.Errorf("a leader %v after the stall, want at most %v", took, limit)
				}
			})
		})
	}
}

// failoverAfterStall kills a leader while the other disks stall, and returns how long after the stall
// the next one is elected.
func failoverAfterStall(t *testing.T, stall time.Duration) time.Duration {
	c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
	topic := c.Create("orders", 1)
	c.AwaitInSync(topic, 0)

	// The cluster settles, so that the failover is all that happens.
	time.Sleep(2 * time.Second)

	dead := c.Nodes[c.LedBy(topic, 0)-1]
	recovered := time.Now().Add(stall)
	for _, n := range c.Nodes {
		if n != dead {
			n.FS.Inject(crashfs.Fault{Op: crashfs.OpSync, Repeat: true, Do: func() { time.Sleep(time.Until(recovered)) }})
		}
	}
	dead.Kill()

	testutil.Eventually(t, "another leader", func() bool {
		by := c.LedBy(topic, 0)
		return by != raftutil.NoLeader && by != dead.ID
	})
	return time.Since(recovered)
}
