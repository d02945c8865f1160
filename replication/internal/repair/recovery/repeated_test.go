package recovery_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/placement/membership"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/recovery"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

// The recovery replica is elected, but cannot write its first entry. The others keep their logs in
// place, and the partition is recovered again from those.
func TestRecoveryReplicaThatWasNeverReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
		heir, other := c.Nodes[0], c.Nodes[1]
		c.Nodes[2].Stop()
		disk, host, before := heir.FS, heir.Host, other.Host.Leaders.LastTerm(topic.ID, 0)
		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "votes.log", Repeat: true, Do: func() {
			if now, _ := host.Meta.View().Topic(topic.ID); now.Partitions[0].Recovery != nil && host.Node.MetadataIndex() > topic.Index {
				disk.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Repeat: true, Err: vfs.ErrNoSpace, Do: func() { time.Sleep(time.Millisecond) }})
			}
		}})
		change := recoverCommand(host, topic, 3)
		change.From = 1
		c.Change(change)
		testutil.Eventually(t, "word of the heir's election", func() bool { return other.Host.Leaders.LastTerm(topic.ID, 0) > before+1000 })
		time.Sleep(time.Second) // virtual
		if other.QuarantinedOf(topic) > 0 {
			t.Fatal("a log was given up for an heir that never served")
		}
		heir.Stop()
		c.MustRecover(other, topic, raftutil.NoLeader, 1, 3)
		c.AwaitEqualLogs(topic, 0, 10, 2)
	})
}

// No remaining broker remembers the terms of the first recovery replica. Clients do, and its log
// must never be taken for the longer one.
func TestSecondRecoveryHasLaterTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		topic := c.CreateOn("orders", 1, 2)
		c.ProduceMany(topic, 0, 10)
		c.Nodes[1].Stop()
		first := c.MustRecover(c.Nodes[0], topic, raftutil.NoLeader, 2)
		c.Nodes[0].Stop()
		c.Nodes[1].Start()
		c.Nodes[1].AwaitFailure(topic, 0, recovery.ErrBeingRecovered)
		if second := c.MustRecover(c.Nodes[1], topic, raftutil.NoLeader, 1); second.Term <= first.Term {
			t.Errorf("the second heir leads in term %d, the first led in %d", second.Term, first.Term)
		}
		testutil.Eventually(t, "all to know who leads", func() bool {
			info, led := c.Nodes[4].Host.Leaders.Leader(topic.ID, 0)
			return led && info.Node == 2
		})
	})
}

// holdReconciler keeps a node's reconciler busy with the directory of another topic. Its replicas
// keep running whatever the metadata says, and afterwards it sees only the last view, like a node
// that was partitioned away.
func holdReconciler(n *hosttest.Node) (release func()) {
	n.Cluster.Helper()
	back := make(chan struct{})
	fault := n.FS.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: "/topics/busy", Stall: back})
	release = sync.OnceFunc(func() { close(back) })
	n.Cluster.Cleanup(release)
	n.Cluster.CreateOn(fmt.Sprint("busy", n.ID), n.ID)
	testutil.Eventually(n.Cluster.T, "the reconciler to wait", func() bool { return fault.Fired() > 0 })
	return release
}

// A leaving replica has no successor, and its broker finds that out during a second recovery. No
// group has committed its removal, and it has records that the recovery replica lacks.
func TestLeavingReplicaMissesARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
		heir, leaving := c.Nodes[0], c.Nodes[2]
		heir.Stop()
		c.ProduceMany(topic, 10, 20)
		release := holdReconciler(leaving)
		c.Nodes[1].Stop()
		c.Reassign(topic, 1, 2)
		c.Change(recoverCommand(leaving.Host, topic, 2, 3))
		heir.Start()
		c.AwaitEqualLogs(topic, 0, 10, 1)
		c.Change(recoverCommand(heir.Host, topic)) // it waits for the second broker
		release()
		leaving.AwaitReconcile()
		if kept := leaving.QuarantinedOf(topic); kept != 1 {
			_, err := leaving.FS.Stat(leaving.ReplicaDir(topic, 0))
			t.Errorf("%d folders are set aside, want 1; in its place: %v", kept, err)
		}
	})
}

// A leader that was declared gone learns of a move of the recovered partition before its broker has
// stopped it. A replica that copied from it would diverge from the recovery replica.
func TestReplacedLeaderAddsNoMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
		heir, second, third, target := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Nodes[3]
		heir.Stop()
		c.ProduceMany(topic, 10, 20)
		releaseSecond, releaseThird := holdReconciler(second), holdReconciler(third)
		c.Change(recoverCommand(second.Host, topic, 2, 3))
		heir.Start()
		c.AwaitEqualLogs(topic, 0, 10, 1)
		heir.Stop()
		c.Reassign(topic, 1, 4)
		time.Sleep(time.Second)
		if end := hosttest.PartitionOn(t, target, topic).Log().NextOffset(); end > 0 {
			t.Errorf("the new replica has %d records of the old group", end)
		}
		releaseSecond()
		releaseThird()
		heir.Start()
		c.AwaitAssignment(topic, 1, 4)
		c.AwaitEqualLogs(topic, 0, 10, 1, 4)
	})
}
