package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/recovery"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// Two of three replicas are gone, and the third continues with all it has. Their brokers return
// with their old disks, and copy from it.
func TestRecoverPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 30)
		c.AwaitRecords(topic, 1, 30)
		survivor := c.Nodes[0]
		if _, err := c.Recover(survivor, topic, raftutil.NoLeader); !errors.Is(err, recovery.ErrHasLeader) {
			t.Fatalf("a partition with a leader is recovered: %v", err)
		}
		c.Nodes[1].Stop()
		c.Nodes[2].Stop()
		c.AwaitLeaderless(c.Nodes[4], topic)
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
				_, err := c.Recover(c.Nodes[4], topic, row.from, row.gone...)
				return errors.Is(err, row.want)
			})
		}
		before := testutil.Values(t, hosttest.PartitionOn(t, survivor, topic).Log())
		old := leaderTerm(c, survivor, topic)
		info := c.MustRecover(c.Nodes[4], topic, raftutil.NoLeader, 2, 3) // from a broker without a replica
		if info.Node != 1 || info.Term <= old+1000 {
			t.Errorf("node %d leads in term %d after %d", info.Node, info.Term, old)
		}
		hosttest.RequireExtends(t, before, testutil.Values(t, c.Leader(topic, 0).Log()))
		c.ProduceMany(topic, 30, 40)
		c.Nodes[1].Start()
		c.ProduceMany(topic, 40, 45)
		c.Nodes[2].Start()
		c.AwaitReady()
		c.AwaitAssignment(topic, 1, 2, 3)
		c.ProduceMany(topic, 45, 50)
		for _, n := range c.Nodes[:3] {
			c.AwaitRecords(topic, n.ID, 50)
			hosttest.RequireExtends(t, before, testutil.Values(t, hosttest.PartitionOn(t, n, topic).Log()))
			if kept := n.QuarantinedOf(topic); kept != min(int(n.ID)-1, 1) {
				t.Errorf("node %d has set aside %d folders", n.ID, kept)
			}
		}
		// The new group can lose its first member.
		survivor.Stop()
		c.ProduceMany(topic, 50, 55)
	})
}

func leaderTerm(c *hosttest.Cluster, at *hosttest.Node, topic *metadata.Topic) segment.Term {
	return at.Host.Leaders.LastTerm(topic.ID, 0)
}

// Two of three brokers run, but have lost their replicas of a partition. They report that
// themselves, so the operator need not declare them gone.
func TestRecoverFromLostDirectories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.Create("orders", 1)
		c.ProduceMany(topic, 0, 20)
		for id := metadata.NodeID(1); id <= 3; id++ {
			c.AwaitRecords(topic, id, 20)
		}
		for _, n := range c.Nodes {
			n.Stop()
		}
		testutil.Must(t, c.Nodes[0].FS.RemoveAll(c.Nodes[0].ReplicaDir(topic, 0)))
		testutil.Must(t, c.Nodes[1].FS.Remove("/data/votes.log")) // its log is there, but may not vote
		testutil.Must(t, c.Nodes[2].FS.Remove("/data/votes.log"))
		for _, n := range c.Nodes {
			n.Start()
		}
		for _, n := range c.Nodes {
			n.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
		}
		info := c.MustRecover(c.Nodes[0], topic, raftutil.NoLeader)
		if info.Node == 1 {
			t.Error("the broker without a log leads")
		}
		c.ProduceMany(topic, 20, 25)
		c.AwaitAssignment(topic, 1, 2, 3)
		for id := metadata.NodeID(1); id <= 3; id++ {
			c.AwaitRecords(topic, id, 25)
		}
		if got := testutil.Values(t, c.Leader(topic, 0).Log()); len(got) < 25 {
			t.Errorf("%d values, want 25", len(got))
		}
	})
}

// The brokers of the lost replicas already run, with empty disks. Only the operator can know that
// no process uses the old disks.
func TestRecoverWithNewDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 20)
		c.AwaitRecords(topic, 1, 20)
		for _, n := range c.Nodes[1:3] {
			n.Stop()
			n.Wipe()
			n.Start()
		}
		c.AwaitReady()
		c.AwaitLeaderless(c.Nodes[0], topic)
		if _, err := c.Recover(c.Nodes[0], topic, raftutil.NoLeader); !errors.Is(err, recovery.ErrMayRun) {
			t.Fatalf("recovered while processes may run on the old disks: %v", err)
		}
		c.MustRecover(c.Nodes[0], topic, raftutil.NoLeader, 2, 3)
		c.ProduceMany(topic, 20, 25)
		c.AwaitAssignment(topic, 1, 2, 3)
		for id := metadata.NodeID(1); id <= 3; id++ {
			c.AwaitRecords(topic, id, 25)
		}
	})
}

// While a recovery waits for a broker that is down, that broker returns with records that the only
// running replica lacks. Nothing is lost then.
func TestRecoveryTakesTheLongestLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.Nodes[0].Stop()
		c.ProduceMany(topic, 10, 20)
		c.Nodes[1].Stop()
		c.Nodes[2].Stop()
		c.Nodes[0].Start()
		change := recoverCommand(c.Nodes[4].Host, topic, 3)
		c.Change(change)
		c.Nodes[0].AwaitFailure(topic, 0, recovery.ErrBeingRecovered)
		testutil.Eventually(t, "the replica that is up to be stopped", func() bool {
			now, _ := c.Nodes[4].Host.Meta.View().Topic(topic.ID)
			return len(now.Partitions[0].Recovery.Ends) == 1
		})
		c.Nodes[0].Stop() // it does not forget
		c.Nodes[0].Start()
		c.Nodes[1].Start()
		if got := testutil.Values(t, c.Leader(topic, 0).Log()); len(got) < 20 {
			t.Errorf("%d values, want 20", len(got))
		}
		c.Nodes[2].Start()
		c.AwaitReady()
		c.AwaitAssignment(topic, 1, 2, 3)
		c.ProduceMany(topic, 20, 25)
	})
}

// recoverCommand returns what Recover sends, without its checks. gone are the nodes that the
// operator declares gone.
func recoverCommand(h *host.Host, topic *metadata.Topic, gone ...metadata.NodeID) *metadata.RecoverPartition {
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
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.AwaitRecords(topic, 1, 10)
		for _, a := range c.Nodes[1:3] {
			for _, b := range []*hosttest.Node{c.Nodes[0], c.Nodes[3], c.Nodes[4]} {
				c.Network.Cut(transporttest.Host(hosttest.Address(a.ID)), transporttest.Host(hosttest.Address(b.ID)))
			}
		}
		other := func() *replica.Replica { // the leader that the others do not see
			for _, n := range c.Nodes[1:3] {
				if p, ok := n.Host.Partition(topic.ID, 0); ok && p.Leadership().Ready {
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
		c.AwaitLeaderless(c.Nodes[3], topic)
		c.MustRecover(c.Nodes[3], topic, raftutil.NoLeader, 2, 3)
		heir := hosttest.PartitionOn(t, c.Nodes[0], topic)
		for v := uint64(10); v < 20; v++ {
			_, err := testutil.Await(t.Context(), heir.Propose(t.Context(), testutil.Batch(-1, -1, -1, v), replica.Guard{}))
			testutil.Must(t, err)
		}
		read := testutil.Values(t, heir.Log())
		c.Network.RestoreAll()
		c.AwaitReady()
		c.AwaitAssignment(topic, 1, 2, 3)
		c.ProduceMany(topic, 20, 25)
		for _, n := range c.Nodes[:3] {
			c.AwaitRecords(topic, n.ID, 25)
			now := testutil.Values(t, hosttest.PartitionOn(t, n, topic).Log())
			hosttest.RequireExtends(t, read, now)
			for offset, value := range now {
				if value >= 1000 {
					t.Errorf("node %d has value %d of the other history at offset %d", n.ID, value, offset)
				}
			}
			if kept := n.QuarantinedOf(topic); kept != min(int(n.ID)-1, 1) {
				t.Errorf("node %d has set aside %d folders", n.ID, kept)
			}
		}
	})
}

// The survivor crashes at each disk write between the operator's command and its election. Whatever
// a crash leaves, the next start continues.
func TestRecoveryCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		topic := c.Create("orders", 1)
		c.ProduceMany(topic, 0, 10)
		n := c.Nodes[0]
		n.Stop()
		disk := n.FS
		for nth, fired := 1, true; fired; nth++ {
			n.FS = disk.Clone(int64(nth))
			n.Start()
			c.AwaitReady()
			change := recoverCommand(n.Host, topic)
			injected := n.FS.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() { n.FS.Crash(crashfs.CrashOptions{}) }})
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan struct{})
			go func() { // it does not return when the disk is gone
				defer close(done)
				_, _, _ = n.Host.Meta.Change(ctx, change)
			}()
			recovered := func() bool {
				now, _ := n.Host.Meta.View().Topic(topic.ID)
				p, ok := n.Host.Partition(topic.ID, 0)
				return now.Partitions[0].Recovery != nil && now.Partitions[0].Recovery.Ended > 0 && ok && p.Leadership().Ready && p.ServerID() == raftutil.ServerIDs(now.Partitions[0].Replicas)[0]
			}
			testutil.Eventually(t, "a crash or the end", func() bool { return injected.Fired() > 0 || recovered() })
			fired = injected.Fired() > 0
			injected.Remove()
			cancel()
			<-done
			if fired {
				n.Stop()
				n.Start()
				c.AwaitReady()
				if now, _ := n.Host.Meta.View().Topic(topic.ID); now.Partitions[0].Recovery == nil {
					n.Stop() // no peer has heard of it
					continue
				}
			}
			testutil.Eventually(t, "the survivor to lead", recovered)
			if got := testutil.Values(t, c.Leader(topic, 0).Log()); len(got) < 10 {
				t.Fatalf("change %d: %d values, want 10", nth, len(got))
			}
			c.Produce(topic, 0, 10)
			n.Stop()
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
				c := hosttest.New(t, 5)
				topic := c.CreateOn("orders", 1, 2, 3)
				c.ProduceMany(topic, 0, 20)
				c.AwaitRecords(topic, 1, 20)
				c.AwaitRecords(topic, 2, 20)
				c.Nodes[1].Stop()
				c.Nodes[2].Stop()
				change := recoverCommand(c.Nodes[4].Host, topic, 3)
				change.From = 1
				c.Change(change)
				state := func() *metadata.Recovery {
					now, _ := c.Nodes[4].Host.Meta.View().Topic(topic.ID)
					return now.Partitions[0].Recovery
				}
				testutil.Eventually(t, "the first replica to be stopped", func() bool { return len(state().Ends) == 1 })
				c.Nodes[0].Stop()
				c.Nodes[1].Start()
				testutil.Eventually(t, "a log to be chosen", func() bool { return state().Ended > 0 })
				c.Nodes[1].AwaitFailure(topic, 0, recovery.ErrBeingRecovered)
				// A replica of a later metadata record is created, and the waiting one is not
				// forgotten.
				c.Produce(c.CreateOn("later", 2, 4, 5), 0, 1)
				c.Nodes[1].Stop()
				c.Nodes[1].Start()
				c.Nodes[1].AwaitFailure(topic, 0, recovery.ErrBeingRecovered)
				if _, err := c.Nodes[1].FS.Stat(c.Nodes[1].ReplicaDir(topic, 0)); err != nil || c.Nodes[1].QuarantinedOf(topic) > 0 {
					t.Fatalf("the second broker has given its log up: %v", err)
				}
				if comes {
					c.Nodes[0].Start()
				} else {
					c.MustRecover(c.Nodes[4], topic, raftutil.NoLeader, 1, 3)
				}
				if got := testutil.Values(t, c.Leader(topic, 0).Log()); len(got) < 20 {
					t.Errorf("%d values, want 20", len(got))
				}
				for _, n := range c.Nodes[:3] {
					if n.Host == nil {
						n.Start()
					}
				}
				c.AwaitReady()
				c.AwaitAssignment(topic, 1, 2, 3)
				c.ProduceMany(topic, 20, 25)
			})
		})
	}
}

// The two brokers of the lost replicas crash and return with their old disks, each before the
// operator's command, right after it, or when the survivor leads again. Everything that was on all
// three survives, in a single history.
func TestRecoverWhileOthersReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		acknowledged := map[segment.Offset]uint64{}
		produce := func() {
			for range 5 {
				value := uint64(len(acknowledged))
				acknowledged[c.Produce(topic, 0, value)] = value
			}
		}
		everywhere := func() {
			last := slices.Max(slices.Collect(maps.Keys(acknowledged)))
			for _, n := range c.Nodes[:3] {
				c.AwaitRecords(topic, n.ID, uint64(last)+1)
				hosttest.RequireExtends(t, acknowledged, testutil.Values(t, hosttest.PartitionOn(t, n, topic).Log()))
			}
		}
		for round := range 9 {
			stages := [2]int{round % 3, round / 3}
			produce()
			everywhere()
			victims := []*hosttest.Node{c.Nodes[round%3], c.Nodes[(round+1)%3]}
			for _, n := range victims {
				n.FS.Crash(crashfs.CrashOptions{})
				n.Stop()
			}
			returnAt := func(stage int) {
				for i, n := range victims {
					if stages[i] == stage {
						n.Start()
					}
				}
			}
			returnAt(0)
			testutil.Eventually(t, "the operator's word to be heard", func() bool {
				var gone []metadata.NodeID
				for _, n := range victims {
					if n.Host == nil {
						gone = append(gone, n.ID)
					}
				}
				ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
				defer cancel()
				_, _, err := c.Nodes[4].Host.Meta.Change(ctx, recoverCommand(c.Nodes[4].Host, topic, gone...))
				return err == nil
			})
			returnAt(1)
			testutil.Eventually(t, "the new group to lead", func() bool {
				now, _ := c.Nodes[4].Host.Meta.View().Topic(topic.ID)
				return now.Partitions[0].Recovery.Ended > 0 && uint64(c.Nodes[4].Host.Leaders.LastTerm(topic.ID, 0)) > now.Partitions[0].Recovery.Term
			})
			produce()
			returnAt(2)
			c.AwaitReady()
			c.AwaitAssignment(topic, 1, 2, 3)
			everywhere()
		}
	})
}

// The brokers of the lost replicas return with empty disks after the recovery. The replicas
// assigned to their old disks are replaced like any lost replica.
func TestRecoveredGroupGetsNewDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 20)
		c.AwaitRecords(topic, 1, 20)
		for _, n := range c.Nodes[1:3] {
			n.Stop()
			n.Wipe()
		}
		c.MustRecover(c.Nodes[3], topic, raftutil.NoLeader, 2, 3)
		c.ProduceMany(topic, 20, 25)
		for _, n := range c.Nodes[1:3] {
			n.Start()
		}
		c.AwaitReady()
		c.AwaitAssignment(topic, 1, 2, 3)
		for id := metadata.NodeID(1); id <= 3; id++ {
			c.AwaitRecords(topic, id, 25)
		}
	})
}

// All brokers lose power, and one does not return. The others wait for it until an operator forces
// a recovery.
func TestRecoverOnProbation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		c.Policy = func(*metadata.Topic) policies.Topic {
			return policies.Topic{SegmentBytes: 1 << 20, FlushInterval: time.Hour}
		}
		cut := func(back ...*hosttest.Node) {
			for _, n := range c.Nodes {
				n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
				n.Stop()
			}
			for _, n := range back {
				n.Start()
			}
		}
		cut(c.Nodes...)
		c.AwaitReady()
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 0)
		c.AwaitEqualLogs(topic, 0, 1, 1, 2, 3) // else one that has nothing to lose is in no doubt
		cut(c.Nodes[0], c.Nodes[1])
		for _, n := range c.Nodes[:2] {
			n.AwaitReplica(topic, 0)
			if p := hosttest.PartitionOn(t, n, topic); !replica.Inspect(p).OnProbation() || p.Readable() {
				t.Errorf("node %d is not on probation, or would serve readers", n.ID)
			}
		}
		c.MustRecover(c.Nodes[0], topic, raftutil.NoLeader, 3)
		c.Produce(topic, 0, 1)
		if found := testutil.Values(t, c.Leader(topic, 0).Log()); len(found) != 2 {
			t.Errorf("%d records of 2", len(found))
		}
	})
}
