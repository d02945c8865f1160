package host_test

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// TestNewReplicaIsSeeded: a new replica gets what is sealed as files, and the rest as
// entries; where nothing is sealed it gets entries alone. It holds everything from the log
// start when it votes.
func TestNewReplicaIsSeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewSmallSegments(t, 4)
		for name, count := range map[string]uint64{"long": 300, "short": 5} {
			topic := c.CreateOn(name, 1, 2, 3)
			c.ProduceMany(topic, 0, count)
			sealed, _, _ := c.Leader(topic, 0).Log().SeedEnd()
			c.Reassign(topic, 4, 2, 3)
			c.AwaitAssignment(topic, 4, 2, 3)
			c.AwaitRecords(topic, 4, count)
			p, _ := c.Nodes[3].Host.Partition(topic.ID, 0)
			if got := replica.Inspect(p).SnapshotIndex(); got != uint64(sealed) || count > 100 && got < 100 {
				t.Errorf("%s: copied up to entry %d, sealed was up to %d", name, got, sealed)
			}
			if first := p.Log().FirstIndex(); first != 1 {
				t.Errorf("%s: it begins with entry %d", name, first)
			}
			if got := testutil.Values(t, p.Log()); uint64(len(got)) < count {
				t.Errorf("%s: %d records of %d", name, len(got), count)
			}
			c.ProduceMany(topic, count, count+5)
			c.AwaitRecords(topic, 4, count+5)
		}
	})
}

// TestNewReplicaKilledInTheCopy (M2): a partition moves to and fro, and twenty times the new
// replica's broker loses its power at a random change of its disk, several times in one
// move: while the replica is made, while it copies, switches or starts on what it copied.
func TestNewReplicaKilledInTheCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewSmallSegments(t, 4)
		topic := c.CreateOn("orders", 1, 2, 3)
		next := uint64(300)
		c.ProduceMany(topic, 0, next)
		random := rand.New(rand.NewPCG(11, 12))
		const kills, killsOfMove = 20, 4
		for round, crashes := 0, 0; crashes < kills; round++ {
			victim := c.Nodes[2+(round+1)%2] // nodes 4 and 3 in turn
			target := []metadata.NodeID{1, 2, victim.ID}
			for killed := 0; ; killed++ {
				fault := crashfs.Fault{Op: crashfs.OpChange, Nth: 1 + random.IntN(200), Do: func() { victim.FS.Crash(crashfs.CrashOptions{}) }}
				if random.IntN(2) == 0 {
					fault.Do, fault.After = nil, fault.Do
				}
				armed := victim.FS.Inject(fault)
				if killed == killsOfMove {
					armed.Remove()
				}
				if killed == 0 {
					c.Reassign(topic, target...)
				}
				testutil.Eventually(t, "the crash, or the end of the move", func() bool {
					return armed.Fired() > 0 || c.Nodes[0].HasAssignment(topic, target) && victim.HasAssignment(topic, target)
				})
				armed.Remove()
				if armed.Fired() == 0 {
					break
				}
				crashes++
				victim.Stop()
				victim.FS.Crash(crashfs.CrashOptions{})
				victim.Start()
			}
			c.AwaitReady()
			c.AwaitAssignment(topic, target...)
			c.ProduceMany(topic, next, next+5)
			next += 5
			c.AwaitRecords(topic, victim.ID, next)
			p, _ := victim.Host.Partition(topic.ID, 0)
			for offset, v := range testutil.Values(t, c.Leader(topic, 0).Log()) {
				if got, ok := testutil.Values(t, p.Log())[offset]; !ok || got != v {
					t.Fatalf("round %d: offset %d holds %d (%v), the leader's %d", round, offset, got, ok, v)
				}
			}
		}
	})
}

// TestNewReplicaOverBrokenConnections (N10): while a new replica copies, the connections of its
// broker break again and again, each time a little further. The copy goes on; nothing of it
// is seen before it is whole.
func TestNewReplicaOverBrokenConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewSmallSegments(t, 4)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 300)
		target := c.Nodes[3]
		var cuts []*crashfs.Injected
		for nth := 1; nth < 80; nth += 4 {
			cuts = append(cuts, target.FS.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: "/seed/", Nth: nth, Do: func() {
				for _, n := range c.Nodes[:3] {
					c.Network.Reset(transporttest.Host(hosttest.Address(target.ID)), transporttest.Host(hosttest.Address(n.ID)))
				}
				if p, ok := target.Host.Partition(topic.ID, 0); ok && p.SnapshotBytes() > 0 && p.Log().LastIndex() > 0 {
					t.Errorf("in the copy the log ends with entry %d", p.Log().LastIndex())
				}
			}}))
		}
		c.Reassign(topic, 4, 2, 3)
		c.AwaitAssignment(topic, 4, 2, 3)
		fired := 0
		for _, cut := range cuts {
			fired += cut.Fired()
			cut.Remove()
		}
		if fired < 10 {
			t.Errorf("the connections broke %d times", fired)
		}
		c.AwaitReady()
		c.ProduceMany(topic, 300, 310)
		c.AwaitRecords(topic, 4, 310)
		p, _ := target.Host.Partition(topic.ID, 0)
		if got := testutil.Values(t, p.Log()); uint64(len(got)) < 310 || replica.Inspect(p).SnapshotIndex() == 0 {
			t.Errorf("%d records, copied up to %d", len(got), replica.Inspect(p).SnapshotIndex())
		}
	})
}
