package replication

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestProposalsAreHeld (docs/internals/failover.md#forced-elections): what comes in while the
// successor is asked to campaign is appended behind that, by this leader if it still is one.
// Before, the successor would lack it, and lose the election.
func TestProposalsAreHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTrio(t, longTimings)
		leader := g.leader()
		must(t, leader.append(1))
		successor, asked, refuse := g.others(leader)[0], make(chan struct{}, 9), make(chan struct{})
		successor.mux.Handle(transport.MethodRaftHandOver, func(r *transport.Request) {
			asked <- struct{}{}
			<-refuse
			r.ReplyError(errors.New("deaf"))
		})
		p := leader.partition
		ended := make(chan error, 1)
		go func() { ended <- p.Transfer(t.Context(), successor.id, leader.mux.Up) }()
		<-asked
		last := p.Log().LastIndex()
		proposal := p.Propose(t.Context(), batch(-1, -1, -1, 2), Guard{})
		synctest.Wait()
		if now := p.Log().LastIndex(); now != last || proposal.isDone() {
			t.Errorf("the log grew from %d to %d while the leadership was handed over", last, now)
		}
		close(refuse)
		if err := <-ended; err == nil {
			t.Error("the leadership moved to a replica that refused it")
		}
		_, err := await(t.Context(), proposal)
		must(t, err)
		g.inStep()
	})
}

// TestMembersAreHeldToo (docs/internals/failover.md#forced-elections): while a leadership is handed
// over the members of the group do not change: the successor would miss the entry that says so, and
// lose the election.
func TestMembersAreHeldToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		h, p := c.nodes[0].host, c.leader(topic, 0)
		in := p.current()
		before := p.Log().ConfigurationIndex()
		add := func() error {
			return h.takeStep(assignment{topic: topic}, p, in, replicaStep{stepAdd, transport.ServerID(9, 9)}, before)
		}
		must(t, p.holdQueue(t.Context())) // as Transfer does
		if err := add(); err == nil || p.Log().ConfigurationIndex() != before {
			t.Errorf("a member was added during a transfer (%v)", err)
		}
		p.letQueueGo()
		must(t, add())
		if p.Log().ConfigurationIndex() == before {
			t.Error("no member was added behind it")
		}
	})
}

// TestMetaMembersAreHeldToo: the same in the metadata group, whose leader would give a
// follower that has lost its vote another one at once.
func TestMetaMembersAreHeldToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMetaNet(t)
		net.timings.Heartbeat = longTimings.Heartbeat // another leader would not be held
		nodes := net.founded(3)
		var m *MetaGroup
		eventually(t, "a leader", func() bool {
			for _, n := range nodes {
				if n.group.leads() {
					m = n.group
				}
			}
			return m != nil
		})
		in := m.current()
		voters := func() int { return len(voterIDs(in.raft.GetConfiguration().Configuration().Servers)) }
		eventually(t, "three voters", func() bool { return voters() == 3 })
		m.holding.Store(true)
		for _, s := range in.raft.GetConfiguration().Configuration().Servers {
			if s.ID != in.id {
				must(t, in.raft.DemoteVoter(s.ID, 0, testWait).Error())
				break
			}
		}
		for end := time.Now().Add(3 * leaderInterval); time.Now().Before(end); {
			if voters() != 2 {
				t.Fatal("a vote was given while the leadership is handed over")
			}
			pause()
		}
		m.holding.Store(false)
		eventually(t, "the vote", func() bool { return voters() == 3 || in.raft.State() != raft.Leader })
	})
}

// TestPeersHearOfTheNextInstance (docs/internals/failover.md#group-up): a follower had no space for
// a moment. What its leader holds for it comes as soon as its next instance runs, which says so,
// and not when the leader looks again by itself.
func TestPeersHearOfTheNextInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTrio(t, longTimings)
		leader := g.leader()
		must(t, leader.append(1))
		g.inStep()
		follower := g.others(leader)[0]
		old := follower.partition.current()
		fault := follower.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Err: vfs.ErrNoSpace, Nth: 1})
		began := time.Now()
		must(t, leader.append(2))
		eventually(t, "the append without space", func() bool { return fault.Fired() > 0 && follower.partition.current() != old })
		eventually(t, "the follower to have everything", func() bool {
			return follower.partition.Log().LastIndex() == leader.partition.Log().LastIndex()
		})
		if took := time.Since(began); took > 2*restartDelay {
			t.Errorf("the follower was in step after %v, its next instance ran after %v", took, restartDelay)
		}
		g.inStep()
	})
}
