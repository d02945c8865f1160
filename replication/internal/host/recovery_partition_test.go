package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/leaders"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/recovery"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// recover asks a node once to recover partition 0.
func (c *hosts) recover(at *hostNode, topic *metadata.Topic, from metadata.NodeID, gone ...metadata.NodeID) (leaders.Info, error) {
	ctx, cancel := context.WithTimeout(c.Context(), testutil.Timeout)
	defer cancel()
	return at.host.Recovery.Recover(ctx, topic.ID, 0, from, gone)
}

// recovered repeats the request until the recovery has ended.
func (c *hosts) recovered(at *hostNode, topic *metadata.Topic, from metadata.NodeID, gone ...metadata.NodeID) leaders.Info {
	c.Helper()
	var info leaders.Info
	testutil.Eventually(c.T, "the partition to be recovered", func() bool {
		var err error
		if info, err = c.recover(at, topic, from, gone...); err != nil {
			c.Logf("recover: %v", err)
		}
		return err == nil
	})
	return info
}

// leaderless waits until a node knows of no leader of the partition.
func (c *hosts) leaderless(at *hostNode, topic *metadata.Topic) {
	c.Helper()
	testutil.Eventually(c.T, "the partition to be without a leader", func() bool {
		_, known := at.host.Leaders.Leader(topic.ID, 0)
		p, runs := at.host.Partition(topic.ID, 0)
		return !known && (!runs || !p.Leadership().Leader)
	})
}

// setAside counts the directories of a topic in a node's quarantine.
func (n *hostNode) setAside(topic *metadata.Topic) (count int) {
	names, err := n.fs.List("/data/quarantine")
	if err != nil {
		return 0 // there is none
	}
	for _, name := range names {
		if strings.HasPrefix(name, topic.Name) {
			count++
		}
	}
	return count
}

// wipe gives a stopped node an empty disk.
func (n *hostNode) wipe() { n.fs = crashfs.New(int64(n.id) + 100) }

// extends fails unless every value of before is in after, at its offset.
func extends(t *testing.T, before, after map[segment.Offset]uint64) {
	t.Helper()
	for offset, value := range before {
		if now, ok := after[offset]; !ok || now != value {
			t.Fatalf("offset %d was %d, and is %d now (%t)", offset, value, now, ok)
		}
	}
}

// Two of three replicas are gone, and the third continues with all it has. Their brokers return
// with their old disks, and copy from it.
func TestRecoverPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 30)
		c.holds(topic, 1, 30)
		survivor := c.nodes[0]
		if _, err := c.recover(survivor, topic, raftutil.NoLeader); !errors.Is(err, recovery.ErrHasLeader) {
			t.Fatalf("a partition with a leader is recovered: %v", err)
		}
		c.nodes[1].stop()
		c.nodes[2].stop()
		c.leaderless(c.nodes[4], topic)
		for name, row := range map[string]struct {
			from metadata.NodeID
			gone []metadata.NodeID
			want error
		}{
			"nobody said that they do not run": {raftutil.NoLeader, nil, recovery.ErrMayRun},
			"one may run":                      {raftutil.NoLeader, []metadata.NodeID{2}, recovery.ErrMayRun},
			"the survivor is no survivor":      {raftutil.NoLeader, []metadata.NodeID{1, 2, 3}, recovery.ErrNotGone},
			"from one that is gone":            {2, []metadata.NodeID{2, 3}, recovery.ErrNoSurvivor},
		} {
			testutil.Eventually(t, name, func() bool { // until the broken connections were noticed
				_, err := c.recover(c.nodes[4], topic, row.from, row.gone...)
				return errors.Is(err, row.want)
			})
		}
		before := testutil.Values(t, partitionOn(t, survivor, topic).Log())
		old := c.leaderTerm(survivor, topic)
		info := c.recovered(c.nodes[4], topic, raftutil.NoLeader, 2, 3) // from a broker without a replica
		if info.Node != 1 || info.Term <= old+1000 {
			t.Errorf("node %d leads in term %d after %d", info.Node, info.Term, old)
		}
		extends(t, before, testutil.Values(t, c.leader(topic, 0).Log()))
		c.produceMany(topic, 30, 40)
		c.nodes[1].start()
		c.produceMany(topic, 40, 45)
		c.nodes[2].start()
		c.ready()
		c.settledOn(topic, 1, 2, 3)
		c.produceMany(topic, 45, 50)
		for _, n := range c.nodes[:3] {
			c.holds(topic, n.id, 50)
			extends(t, before, testutil.Values(t, partitionOn(t, n, topic).Log()))
			if kept := n.setAside(topic); kept != min(int(n.id)-1, 1) {
				t.Errorf("node %d has set aside %d folders", n.id, kept)
			}
		}
		// The new group can lose its first member.
		survivor.stop()
		c.produceMany(topic, 50, 55)
	})
}

func (c *hosts) leaderTerm(at *hostNode, topic *metadata.Topic) segment.Term {
	return at.host.Leaders.LastTerm(topic.ID, 0)
}

// partitionOn waits for the replica of a node.
func partitionOn(t *testing.T, n *hostNode, topic *metadata.Topic) *replica.Replica {
	t.Helper()
	n.hasReplica(topic, 0)
	p, _ := n.host.Partition(topic.ID, 0)
	return p
}

// Two of three brokers run, but have lost their replicas of a partition. They report that
// themselves, so the operator need not declare them gone.
func TestRecoverFromLostDirectories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.create("orders", 1)
		c.produceMany(topic, 0, 20)
		for id := metadata.NodeID(1); id <= 3; id++ {
			c.holds(topic, id, 20)
		}
		for _, n := range c.nodes {
			n.stop()
		}
		testutil.Must(t, c.nodes[0].fs.RemoveAll(c.nodes[0].folder(topic, 0)))
		testutil.Must(t, c.nodes[1].fs.Remove("/data/votes.log")) // its log is there, but may not vote
		testutil.Must(t, c.nodes[2].fs.Remove("/data/votes.log"))
		for _, n := range c.nodes {
			n.start()
		}
		for _, n := range c.nodes {
			n.failedWith(topic, 0, replicaset.ErrLostReplica)
		}
		info := c.recovered(c.nodes[0], topic, raftutil.NoLeader)
		if info.Node == 1 {
			t.Error("the broker without a log leads")
		}
		c.produceMany(topic, 20, 25)
		c.settledOn(topic, 1, 2, 3)
		for id := metadata.NodeID(1); id <= 3; id++ {
			c.holds(topic, id, 25)
		}
		if got := testutil.Values(t, c.leader(topic, 0).Log()); len(got) < 25 {
			t.Errorf("%d values, want 25", len(got))
		}
	})
}

// The brokers of the lost replicas already run, with empty disks. Only the operator can know that
// no process uses the old disks.
func TestRecoverWithNewDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 20)
		c.holds(topic, 1, 20)
		for _, n := range c.nodes[1:3] {
			n.stop()
			n.wipe()
			n.start()
		}
		c.ready()
		c.leaderless(c.nodes[0], topic)
		if _, err := c.recover(c.nodes[0], topic, raftutil.NoLeader); !errors.Is(err, recovery.ErrMayRun) {
			t.Fatalf("recovered while processes may run on the old disks: %v", err)
		}
		c.recovered(c.nodes[0], topic, raftutil.NoLeader, 2, 3)
		c.produceMany(topic, 20, 25)
		c.settledOn(topic, 1, 2, 3)
		for id := metadata.NodeID(1); id <= 3; id++ {
			c.holds(topic, id, 25)
		}
	})
}

// While a recovery waits for a broker that is down, that broker returns with records that the only
// running replica lacks. Nothing is lost then.
func TestRecoveryTakesTheLongestLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.nodes[0].stop()
		c.produceMany(topic, 10, 20)
		c.nodes[1].stop()
		c.nodes[2].stop()
		c.nodes[0].start()
		change := recoverCommand(c.nodes[4].host, topic, 3)
		c.change(change)
		c.nodes[0].failedWith(topic, 0, recovery.ErrBeingRecovered)
		testutil.Eventually(t, "the replica that is up to be stopped", func() bool {
			now, _ := c.nodes[4].host.Meta.View().Topic(topic.ID)
			return len(now.Partitions[0].Recovery.Ends) == 1
		})
		c.nodes[0].stop() // it does not forget
		c.nodes[0].start()
		c.nodes[1].start()
		if got := testutil.Values(t, c.leader(topic, 0).Log()); len(got) < 20 {
			t.Errorf("%d values, want 20", len(got))
		}
		c.nodes[2].start()
		c.ready()
		c.settledOn(topic, 1, 2, 3)
		c.produceMany(topic, 20, 25)
	})
}

// recoverCommand returns what Recover sends, without its checks. gone are the nodes that the
// operator declares gone.
func recoverCommand(h *Host, topic *metadata.Topic, gone ...metadata.NodeID) *metadata.RecoverPartition {
	now, _ := h.Meta.View().Topic(topic.ID)
	change := &metadata.RecoverPartition{Topic: topic.ID, Seen: now.Partitions[0].Changed, View: h.Meta.View().Index(), From: raftutil.NoLeader}
	for _, r := range now.Partitions[0].Members() {
		change.Successors = append(change.Successors, metadata.Successor{Node: r.Node, Incarnation: uint64(datadir.NewIncarnation())})
		if slices.Contains(gone, r.Node) {
			change.Gone = append(change.Gone, r.Incarnation)
		}
	}
	return change
}

// The brokers that the operator declares gone are only partitioned away, and continue as a
// majority. When they return, their records are quarantined, and the recovered log has never
// changed.
func TestRecoverWhileTheMajorityIsPartitioned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.holds(topic, 1, 10)
		for _, a := range c.nodes[1:3] {
			for _, b := range []*hostNode{c.nodes[0], c.nodes[3], c.nodes[4]} {
				c.network.Cut(transporttest.Host(hostAddress(a.id)), transporttest.Host(hostAddress(b.id)))
			}
		}
		other := func() *replica.Replica { // the leader that the others do not see
			for _, n := range c.nodes[1:3] {
				if p, ok := n.host.Partition(topic.ID, 0); ok && p.Leadership().Ready {
					return p
				}
			}
			return nil
		}
		for v := uint64(1000); v < 1010; v++ {
			testutil.Eventually(t, "an acknowledgement of the old group", func() bool {
				p := other()
				if p == nil {
					return false
				}
				ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
				defer cancel()
				_, err := testutil.Await(ctx, p.Propose(ctx, testutil.Batch(-1, -1, -1, v), replica.Guard{}))
				return err == nil
			})
		}
		c.leaderless(c.nodes[3], topic)
		c.recovered(c.nodes[3], topic, raftutil.NoLeader, 2, 3)
		heir := partitionOn(t, c.nodes[0], topic)
		for v := uint64(10); v < 20; v++ {
			_, err := testutil.Await(t.Context(), heir.Propose(t.Context(), testutil.Batch(-1, -1, -1, v), replica.Guard{}))
			testutil.Must(t, err)
		}
		read := testutil.Values(t, heir.Log())
		c.network.RestoreAll()
		c.ready()
		c.settledOn(topic, 1, 2, 3)
		c.produceMany(topic, 20, 25)
		for _, n := range c.nodes[:3] {
			c.holds(topic, n.id, 25)
			now := testutil.Values(t, partitionOn(t, n, topic).Log())
			extends(t, read, now)
			for offset, value := range now {
				if value >= 1000 {
					t.Errorf("node %d has value %d of the other history at offset %d", n.id, value, offset)
				}
			}
			if kept := n.setAside(topic); kept != min(int(n.id)-1, 1) {
				t.Errorf("node %d has set aside %d folders", n.id, kept)
			}
		}
	})
}

// The survivor crashes at each disk write between the operator's command and its election. Whatever
// a crash leaves, the next start continues.
func TestRecoveryCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		topic := c.create("orders", 1)
		c.produceMany(topic, 0, 10)
		n := c.nodes[0]
		n.stop()
		disk := n.fs
		for nth, fired := 1, true; fired; nth++ {
			n.fs = disk.Clone(int64(nth))
			n.start()
			c.ready()
			change := recoverCommand(n.host, topic)
			injected := n.fs.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() { n.fs.Crash(crashfs.CrashOptions{}) }})
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan struct{})
			go func() { // it does not return when the disk is gone
				defer close(done)
				_, _, _ = n.host.Meta.Change(ctx, change)
			}()
			recovered := func() bool {
				now, _ := n.host.Meta.View().Topic(topic.ID)
				p, ok := n.host.Partition(topic.ID, 0)
				return now.Partitions[0].Recovery != nil && now.Partitions[0].Recovery.Ended > 0 && ok && p.Leadership().Ready && p.ServerID() == raftutil.ServerIDs(now.Partitions[0].Replicas)[0]
			}
			testutil.Eventually(t, "a crash or the end", func() bool { return injected.Fired() > 0 || recovered() })
			fired = injected.Fired() > 0
			injected.Remove()
			cancel()
			<-done
			if fired {
				n.stop()
				n.start()
				c.ready()
				if now, _ := n.host.Meta.View().Topic(topic.ID); now.Partitions[0].Recovery == nil {
					n.stop() // nobody has heard of it
					continue
				}
			}
			testutil.Eventually(t, "the survivor to lead", recovered)
			if got := testutil.Values(t, c.leader(topic, 0).Log()); len(got) < 10 {
				t.Fatalf("change %d: %d values, want 10", nth, len(got))
			}
			c.produce(topic, 0, 10)
			n.stop()
			if !fired && nth < 30 {
				t.Errorf("only %d changes", nth)
			}
		}
	})
}

// The broker whose log was chosen goes down before it leads. The others give up nothing until it
// does, so that the partition can be recovered again if it never returns.
func TestRecoveryReplicaIsLate(t *testing.T) {
	for _, comes := range []bool{true, false} {
		t.Run(fmt.Sprintf("it comes back: %t", comes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 5)
				topic := c.createOn("orders", 1, 2, 3)
				c.produceMany(topic, 0, 20)
				c.holds(topic, 1, 20)
				c.holds(topic, 2, 20)
				c.nodes[1].stop()
				c.nodes[2].stop()
				change := recoverCommand(c.nodes[4].host, topic, 3)
				change.From = 1
				c.change(change)
				state := func() *metadata.Recovery {
					now, _ := c.nodes[4].host.Meta.View().Topic(topic.ID)
					return now.Partitions[0].Recovery
				}
				testutil.Eventually(t, "the first replica to be stopped", func() bool { return len(state().Ends) == 1 })
				c.nodes[0].stop()
				c.nodes[1].start()
				testutil.Eventually(t, "a log to be chosen", func() bool { return state().Ended > 0 })
				c.nodes[1].failedWith(topic, 0, recovery.ErrBeingRecovered)
				// A replica of a later metadata record is created, and the waiting one is not
				// forgotten.
				c.produce(c.createOn("later", 2, 4, 5), 0, 1)
				c.nodes[1].stop()
				c.nodes[1].start()
				c.nodes[1].failedWith(topic, 0, recovery.ErrBeingRecovered)
				if _, err := c.nodes[1].fs.Stat(c.nodes[1].folder(topic, 0)); err != nil || c.nodes[1].setAside(topic) > 0 {
					t.Fatalf("the second broker has given its log up: %v", err)
				}
				if comes {
					c.nodes[0].start()
				} else {
					c.recovered(c.nodes[4], topic, raftutil.NoLeader, 1, 3)
				}
				if got := testutil.Values(t, c.leader(topic, 0).Log()); len(got) < 20 {
					t.Errorf("%d values, want 20", len(got))
				}
				for _, n := range c.nodes[:3] {
					if n.host == nil {
						n.start()
					}
				}
				c.ready()
				c.settledOn(topic, 1, 2, 3)
				c.produceMany(topic, 20, 25)
			})
		})
	}
}

// The two brokers of the lost replicas crash and return with their old disks, each before the
// operator's command, right after it, or when the survivor leads again. Everything that was on all
// three survives, in a single history.
func TestRecoverWhileOthersReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		acknowledged := map[segment.Offset]uint64{}
		produce := func() {
			for range 5 {
				value := uint64(len(acknowledged))
				acknowledged[c.produce(topic, 0, value)] = value
			}
		}
		everywhere := func() {
			last := slices.Max(slices.Collect(maps.Keys(acknowledged)))
			for _, n := range c.nodes[:3] {
				c.holds(topic, n.id, uint64(last)+1)
				extends(t, acknowledged, testutil.Values(t, partitionOn(t, n, topic).Log()))
			}
		}
		for round := range 9 {
			stages := [2]int{round % 3, round / 3}
			produce()
			everywhere()
			victims := []*hostNode{c.nodes[round%3], c.nodes[(round+1)%3]}
			for _, n := range victims {
				n.fs.Crash(crashfs.CrashOptions{})
				n.stop()
			}
			returnAt := func(stage int) {
				for i, n := range victims {
					if stages[i] == stage {
						n.start()
					}
				}
			}
			returnAt(0)
			testutil.Eventually(t, "the operator's word to be heard", func() bool {
				var gone []metadata.NodeID
				for _, n := range victims {
					if n.host == nil {
						gone = append(gone, n.id)
					}
				}
				ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
				defer cancel()
				_, _, err := c.nodes[4].host.Meta.Change(ctx, recoverCommand(c.nodes[4].host, topic, gone...))
				return err == nil
			})
			returnAt(1)
			testutil.Eventually(t, "the new group to lead", func() bool {
				now, _ := c.nodes[4].host.Meta.View().Topic(topic.ID)
				return now.Partitions[0].Recovery.Ended > 0 && uint64(c.nodes[4].host.Leaders.LastTerm(topic.ID, 0)) > now.Partitions[0].Recovery.Term
			})
			produce()
			returnAt(2)
			c.ready()
			c.settledOn(topic, 1, 2, 3)
			everywhere()
		}
	})
}

// The brokers of the lost replicas return with empty disks after the recovery. The replicas
// assigned to their old disks are replaced like any lost replica.
func TestRecoveredGroupGetsNewDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 20)
		c.holds(topic, 1, 20)
		for _, n := range c.nodes[1:3] {
			n.stop()
			n.wipe()
		}
		c.recovered(c.nodes[3], topic, raftutil.NoLeader, 2, 3)
		c.produceMany(topic, 20, 25)
		for _, n := range c.nodes[1:3] {
			n.start()
		}
		c.ready()
		c.settledOn(topic, 1, 2, 3)
		for id := metadata.NodeID(1); id <= 3; id++ {
			c.holds(topic, id, 25)
		}
	})
}

// All brokers lose power, and one does not return. The others wait for it until an operator forces
// a recovery.
func TestRecoverOnProbation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		c.policy = func(*metadata.Topic) replica.Policy {
			return replica.Policy{SegmentBytes: 1 << 20, FlushInterval: time.Hour}
		}
		cut := func(back ...*hostNode) {
			for _, n := range c.nodes {
				n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
				n.stop()
			}
			for _, n := range back {
				n.start()
			}
		}
		cut(c.nodes...)
		c.ready()
		topic := c.create("orders", 1)
		c.produce(topic, 0, 0)
		c.equal(topic, 0, 1, 1, 2, 3) // else one that has nothing to lose is in no doubt
		cut(c.nodes[0], c.nodes[1])
		for _, n := range c.nodes[:2] {
			n.hasReplica(topic, 0)
			if !replica.Inspect(partitionOn(t, n, topic)).OnProbation() {
				t.Errorf("node %d is not on probation", n.id)
			}
		}
		c.recovered(c.nodes[0], topic, raftutil.NoLeader, 3)
		c.produce(topic, 0, 1)
		if found := testutil.Values(t, c.leader(topic, 0).Log()); len(found) != 2 {
			t.Errorf("%d records of 2", len(found))
		}
	})
}
