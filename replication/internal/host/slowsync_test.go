package host

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestSlowSyncsCauseNoElections (D17): where each sync takes 200 ms, nearly every group
// elects its first leader at once, though all do it at the same time, and keeps it for
// ten minutes in which it is written to.
func TestSlowSyncsCauseNoElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, raftutil.Timings{})
		for _, n := range c.nodes {
			n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, Repeat: true, Do: func() { time.Sleep(200 * time.Millisecond) }})
		}
		const partitions = 16
		topic := c.create("orders", partitions)
		for p := range int32(partitions) {
			testutil.Eventually(t, "a leader", func() bool { return c.ledBy(topic, p) != raftutil.NoLeader })
		}
		first, again := c.terms(topic), 0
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
				c.produce(topic, p, v)
			}
			time.Sleep(30 * time.Second)
		}
		elections := uint64(0)
		for p, term := range c.terms(topic) {
			elections += term - first[p]
		}
		if elections > 1 {
			t.Errorf("%d elections in ten minutes: terms %v, and %v before", elections, c.terms(topic), first)
		}
	})
}

// terms are the latest terms of a topic's partitions that are known.
func (c *hosts) terms(topic *metadata.Topic) (terms []uint64) {
	for p := range topic.Partitions {
		latest := uint64(0)
		for _, n := range c.nodes {
			info, _ := n.host.Leaders.Leader(topic.ID, int32(p))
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
		c := newHostsWith(t, 3, raftutil.Timings{})
		for _, n := range c.nodes {
			fault := crashfs.Fault{Op: crashfs.OpSync, PathContains: "votes", Repeat: true, Do: func() { time.Sleep(200 * time.Millisecond) }}
			if n.id == 2 {
				fault = crashfs.Fault{Op: crashfs.OpSync, PathContains: "manifest", Do: func() { time.Sleep(900 * time.Millisecond) }}
			}
			n.fs.Inject(fault)
		}
		topic := c.createOn("orders", 2, 3, 1)
		testutil.Eventually(t, "a leader", func() bool { return c.ledBy(topic, 0) != raftutil.NoLeader })
		if leader, term := c.ledBy(topic, 0), c.terms(topic)[0]; leader != 2 || term != 2 {
			t.Errorf("node %d leads in term %d, want node 2 in term 2", leader, term)
		}
	})
}

// TestCampaignInASpentTermIsRepeated: the only other voter had begun an election when all went
// down. Its vote of the next term is given, so that there is nothing to wait for in that one.
func TestCampaignInASpentTermIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, raftutil.Timings{})
		topic := c.createOn("orders", 1, 2)
		c.produceMany(topic, 0, 5)
		c.equal(topic, 0, 5, 1, 2)
		first, second := c.nodes[0], c.nodes[1]
		first.stop()
		testutil.Must(t, replica.Inspect(partitionOn(t, second, topic)).Transport().Campaign(t.Context()))
		synctest.Wait()
		second.stop()
		second.start()
		second.hasReplica(topic, 0)
		first.start()
		first.hasReplica(topic, 0)
		begun := time.Now()
		c.leader(topic, 0)
		if took := time.Since(begun); took > 2*raftutil.PeerGrace {
			t.Errorf("a leader after %v", took)
		}
	})
}
