package host

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/recovery"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// The recovery replica is elected, but cannot write its first entry. The others keep their logs in
// place, and the partition is recovered again from those.
func TestRecoveryReplicaThatWasNeverReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.equal(topic, 0, 10, 1, 2, 3)
		heir, other := c.nodes[0], c.nodes[1]
		c.nodes[2].stop()
		disk, host, before := heir.fs, heir.host, other.host.Leaders.LastTerm(topic.ID, 0)
		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "votes.log", Repeat: true, Do: func() {
			if now, _ := host.Meta.View().Topic(topic.ID); now.Partitions[0].Recovery != nil && host.Node.MetadataIndex() > topic.Index {
				disk.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Repeat: true, Err: vfs.ErrNoSpace, Do: func() { time.Sleep(time.Millisecond) }})
			}
		}})
		change := recoverCommand(host, topic, 3)
		change.From = 1
		c.change(change)
		testutil.Eventually(t, "word of the heir's election", func() bool { return other.host.Leaders.LastTerm(topic.ID, 0) > before+1000 })
		time.Sleep(time.Second) // virtual
		if other.setAside(topic) > 0 {
			t.Fatal("a log was given up for an heir that never served")
		}
		heir.stop()
		c.recovered(other, topic, raftutil.NoLeader, 1, 3)
		c.equal(topic, 0, 10, 2)
	})
}

// No remaining broker remembers the terms of the first recovery replica. Clients do, and its log
// must never be taken for the longer one.
func TestSecondRecoveryHasLaterTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		topic := c.createOn("orders", 1, 2)
		c.produceMany(topic, 0, 10)
		c.nodes[1].stop()
		first := c.recovered(c.nodes[0], topic, raftutil.NoLeader, 2)
		c.nodes[0].stop()
		c.nodes[1].start()
		c.nodes[1].failedWith(topic, 0, recovery.ErrBeingRecovered)
		if second := c.recovered(c.nodes[1], topic, raftutil.NoLeader, 1); second.Term <= first.Term {
			t.Errorf("the second heir leads in term %d, the first led in %d", second.Term, first.Term)
		}
		testutil.Eventually(t, "all to know who leads", func() bool {
			info, led := c.nodes[4].host.Leaders.Leader(topic.ID, 0)
			return led && info.Node == 2
		})
	})
}

// holdReconciler keeps a node's reconciler busy with the directory of another topic. Its replicas
// keep running whatever the metadata says, and afterwards it sees only the last view, like a node
// that was partitioned away.
func (n *hostNode) holdReconciler() (release func()) {
	n.cluster.Helper()
	back := make(chan struct{})
	fault := n.fs.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: "/topics/busy", Stall: back})
	release = sync.OnceFunc(func() { close(back) })
	n.cluster.Cleanup(release)
	n.cluster.createOn(fmt.Sprint("busy", n.id), n.id)
	testutil.Eventually(n.cluster.T, "the reconciler to wait", func() bool { return fault.Fired() > 0 })
	return release
}

// A leaving replica has no successor, and its broker finds that out during a second recovery. No
// group has committed its removal, and it has records that the recovery replica lacks.
func TestLeavingReplicaMissesARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.equal(topic, 0, 10, 1, 2, 3)
		heir, leaving := c.nodes[0], c.nodes[2]
		heir.stop()
		c.produceMany(topic, 10, 20)
		release := leaving.holdReconciler()
		c.nodes[1].stop()
		c.reassign(topic, 1, 2)
		c.change(recoverCommand(leaving.host, topic, 2, 3))
		heir.start()
		c.equal(topic, 0, 10, 1)
		c.change(recoverCommand(heir.host, topic)) // it waits for the second broker
		release()
		leaving.reconciled()
		if kept := leaving.setAside(topic); kept != 1 {
			_, err := leaving.fs.Stat(leaving.folder(topic, 0))
			t.Errorf("%d folders are set aside, want 1; in its place: %v", kept, err)
		}
	})
}

// A leader that was declared gone learns of a move of the recovered partition before its broker has
// stopped it. A replica that copied from it would diverge from the recovery replica.
func TestReplacedLeaderAddsNoMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 5)
		time.Sleep(membership.DriftInterval) // virtual: all vote in the metadata group
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 10)
		c.equal(topic, 0, 10, 1, 2, 3)
		heir, second, third, target := c.nodes[0], c.nodes[1], c.nodes[2], c.nodes[3]
		heir.stop()
		c.produceMany(topic, 10, 20)
		releaseSecond, releaseThird := second.holdReconciler(), third.holdReconciler()
		c.change(recoverCommand(second.host, topic, 2, 3))
		heir.start()
		c.equal(topic, 0, 10, 1)
		heir.stop()
		c.reassign(topic, 1, 4)
		time.Sleep(time.Second)
		if end := partitionOn(t, target, topic).Log().NextOffset(); end > 0 {
			t.Errorf("the new replica has %d records of the old group", end)
		}
		releaseSecond()
		releaseThird()
		heir.start()
		c.settledOn(topic, 1, 4)
		c.equal(topic, 0, 10, 1, 4)
	})
}
