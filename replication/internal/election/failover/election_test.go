package failover_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// The groups that the broker led, the metadata group included, get new leaders long before raft's
// own timeouts.
func TestDetectorReplacesADeadBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("events", 6)
		c.AwaitReady()
		controller, ok := c.Nodes[0].Host.Meta.Leader()
		if !ok {
			t.Fatal("no metadata leader")
		}
		dead := c.Nodes[controller-1]
		testutil.Eventually(t, "a partition that it leads too", func() bool {
			_ = c.Leader(topic, 0).Transfer(t.Context(), dead.ID, func(metadata.NodeID) bool { return true })
			return c.LedBy(topic, 0) == dead.ID
		})
		dead.Kill()
		for p := range int32(6) {
			testutil.Eventually(t, "a leader among those that live", func() bool {
				by := c.LedBy(topic, p)
				return by != raftutil.NoLeader && by != dead.ID
			})
		}
		for _, n := range c.Nodes {
			if n != dead {
				testutil.Eventually(t, "another metadata leader", func() bool {
					leader, ok := n.Host.Meta.Leader()
					return ok && leader != dead.ID
				})
			}
		}
	})
}

// The votes for a candidate are lost, and its term deposes the leader. No node is down, and raft's
// timeouts are far away.
func TestLostElectionIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("events", 1)
		c.AwaitReady()
		for range 3 { // the group-up messages of the start may repair one
			led, candidate := c.Leader(topic, 0), (*replica.Replica)(nil)
			term := led.Leadership().Term
			var others []*raftgroup.Transport
			for _, n := range c.Nodes {
				p, ok := n.Host.Partition(topic.ID, 0)
				if !ok {
					t.Fatal("no replica")
				}
				if p != led && candidate == nil {
					candidate = p
					continue
				}
				others = append(others, replica.Inspect(p).Transport())
			}
			for _, f := range others {
				f.WithholdVotes(true)
			}
			testutil.Must(t, replica.Inspect(candidate).Transport().Campaign(t.Context()))
			testutil.Eventually(t, "the leader is deposed", func() bool { return !led.Leadership().Leader })
			for _, f := range others {
				f.WithholdVotes(false)
			}
			testutil.Eventually(t, "another leader", func() bool {
				info, ok := c.Nodes[0].Host.Leaders.Leader(topic.ID, 0)
				return ok && info.Node != raftutil.NoLeader && info.Term > term
			})
		}
	})
}

// One broker, or all, restart before any peer suspects them. Their groups get leaders again.
func TestLeaderIsBackAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, all := range []bool{false, true} {
			c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
			topic := c.Create("events", 3)
			c.AwaitReady()
			terms := map[int32]segment.Term{}
			for p := range int32(3) {
				terms[p] = c.Leader(topic, p).Leadership().Term
			}
			for _, n := range c.Nodes {
				if all {
					n.Stop()
				}
			}
			for _, n := range c.Nodes {
				n.Stop()
				n.Start()
				if !all {
					c.AwaitReady()
				}
			}
			c.AwaitReady()
			for p := range int32(3) {
				testutil.Eventually(t, "a leader of a later term", func() bool {
					info, ok := c.Nodes[0].Host.Leaders.Leader(topic.ID, p)
					return ok && info.Node != raftutil.NoLeader && info.Term > terms[p]
				})
			}
		}
	})
}

// The leader's disk hangs from its first entry on, and its request for a successor is lost. The
// others learn from gossip that it no longer leads.
func TestLeaderThatWasNeverReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("events", 1)
		c.AwaitInSync(topic, 0)
		before := c.Leader(topic, 0).Leadership().Term
		next := c.Nodes[c.LedBy(topic, 0)%3]
		for _, n := range c.Nodes {
			n.Host.Mux.Handle(transport.MethodRaftHandOver, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
		}
		release := testutil.Stall(t, next.FS, "/topics/")
		p := hosttest.PartitionOn(t, next, topic)
		testutil.Must(t, replica.Inspect(p).Transport().Campaign(t.Context()))
		testutil.Eventually(t, "a leader whose disk does not hang", func() bool {
			elected := p.LastLedTerm()
			return elected > before && c.Leader(topic, 0).Leadership().Term > elected
		})
		release()
	})
}

// The followers still hear their leader, but it hears nothing, so they suspect it only after it
// has stepped down. docs/guarantees.md gives the time.
func TestLeaderThatHearsNothingIsReplaced(t *testing.T) {
	const limit = 5 * time.Second

	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		topic := c.Create("events", 1)
		c.AwaitInSync(topic, 0)
		old := c.LedBy(topic, 0)

		for _, n := range c.Nodes {
			if n.ID != old {
				c.Network.Drop(transporttest.Host(hosttest.Address(n.ID)), transporttest.Host(hosttest.Address(old)))
			}
		}
		since := time.Now()

		testutil.Eventually(t, "another leader", func() bool {
			by := c.LedBy(topic, 0)
			return by != raftutil.NoLeader && by != old
		})
		if took := time.Since(since); took > limit {
			t.Errorf("the next leader took %v, want at most %v", took, limit)
		}
	})
}
