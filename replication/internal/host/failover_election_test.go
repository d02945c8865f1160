package host

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/leaders"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment"
)

// die is the end of a node's process for all others; it runs on until the test ends,
// and nobody hears it.
func (n *hostNode) die() {
	for _, peer := range n.cluster.nodes {
		if peer != n {
			n.cluster.network.Cut(transporttest.Host(hostAddress(n.id)), transporttest.Host(hostAddress(peer.id)))
		}
	}
}

// TestDetectorReplacesADeadBroker: the groups that it led, the metadata group among
// them, go on without it long before raft's own time-outs.
func TestDetectorReplacesADeadBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("events", 6)
		c.ready()
		controller, ok := c.nodes[0].host.Meta.Leader()
		if !ok {
			t.Fatal("no metadata leader")
		}
		dead := c.nodes[controller-1]
		testutil.Eventually(t, "a partition that it leads too", func() bool {
			_ = c.leader(topic, 0).Transfer(t.Context(), dead.id, func(metadata.NodeID) bool { return true })
			return c.ledBy(topic, 0) == dead.id
		})
		dead.die()
		for p := range int32(6) {
			testutil.Eventually(t, "a leader among those that live", func() bool {
				by := c.ledBy(topic, p)
				return by != raftutil.NoLeader && by != dead.id
			})
		}
		for _, n := range c.nodes {
			if n != dead {
				testutil.Eventually(t, "another metadata leader", func() bool {
					leader, ok := n.host.Meta.Leader()
					return ok && leader != dead.id
				})
			}
		}
	})
}

// ledBy is the leader of a partition in the eyes of all running nodes but itself, of
// the latest term.
func (c *hosts) ledBy(topic *metadata.Topic, p int32) metadata.NodeID {
	latest := leaders.Info{Node: raftutil.NoLeader}
	for _, n := range c.nodes {
		if info, ok := n.host.Leaders.Leader(topic.ID, p); ok && info.Term > latest.Term {
			latest = info
		}
	}
	return latest.Node
}

// TestLostElectionIsRepeated: the votes for a candidate were lost, and its term deposed
// the leader. No node is down, and raft's time-outs are far away.
func TestLostElectionIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("events", 1)
		c.ready()
		for range 3 { // one may be seen to by what replicas say when they start
			led, candidate := c.leader(topic, 0), (*replica.Replica)(nil)
			term := led.Leadership().Term
			var others []*transport.GroupTransport
			for _, n := range c.nodes {
				p, ok := n.host.Partition(topic.ID, 0)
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
				info, ok := c.nodes[0].host.Leaders.Leader(topic.ID, 0)
				return ok && info.Node != raftutil.NoLeader && info.Term > term
			})
		}
	})
}

// TestLeaderIsBackAtOnce: the process of a broker ended and was started before anybody
// missed it, or all of them were. What it led has a leader again.
func TestLeaderIsBackAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, all := range []bool{false, true} {
			c := newHostsWith(t, 3, testutil.PatientTimings)
			topic := c.create("events", 3)
			c.ready()
			terms := map[int32]segment.Term{}
			for p := range int32(3) {
				terms[p] = c.leader(topic, p).Leadership().Term
			}
			for _, n := range c.nodes {
				if all {
					n.stop()
				}
			}
			for _, n := range c.nodes {
				n.stop()
				n.start()
				if !all {
					c.ready()
				}
			}
			c.ready()
			for p := range int32(3) {
				testutil.Eventually(t, "a leader of a later term", func() bool {
					info, ok := c.nodes[0].host.Leaders.Leader(topic.ID, p)
					return ok && info.Node != raftutil.NoLeader && info.Term > terms[p]
				})
			}
		}
	})
}

// TestLeaderThatWasNeverReady: its disk hangs from its first entry on, and nobody hears the
// request to take over. The others learn that it leads no more.
func TestLeaderThatWasNeverReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.PatientTimings)
		topic := c.create("events", 1)
		c.inSync(topic, 0)
		before := c.leader(topic, 0).Leadership().Term
		next := c.nodes[c.ledBy(topic, 0)%3]
		for _, n := range c.nodes {
			n.host.Mux.Handle(transport.MethodRaftHandOver, func(r *transport.Request) { r.ReplyError(errors.New("deaf")) })
		}
		release := testutil.Stall(t, next.fs, "/topics/")
		p := partitionOn(t, next, topic)
		testutil.Must(t, replica.Inspect(p).Transport().Campaign(t.Context()))
		testutil.Eventually(t, "a leader whose disk does not hang", func() bool {
			elected := p.LastLedTerm()
			return elected > before && c.leader(topic, 0).Leadership().Term > elected
		})
		release()
	})
}
