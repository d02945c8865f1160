package host

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/offline"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/replication/witness"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestRepairWithoutAGoodCopy (D11) corrupts the same record on all replicas. None is changed
// without the operator, none keeps its votes afterwards, and in the end they are equal.
func TestRepairWithoutAGoodCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRealHosts(t)
		record := testutil.Batch(-1, -1, -1, 2)[segment.HeaderSize:]
		for _, n := range c.nodes {
			testutil.Must(t, c.start(n))
		}
		c.ready()
		c.equal(c.topic, 0, 10, 1, 2, 3)
		want := testutil.Values(t, c.leader(c.topic, 0).Log())
		for _, n := range c.nodes {
			n.stop()
			path := newestOf(c.dir(n), "topics/orders/*/*.log")
			data, err := os.ReadFile(path)
			testutil.Must(t, err)
			data[bytes.Index(data, record)] ^= 1
			testutil.Must(t, os.WriteFile(path, data, 0o644))
			for _, hopeless := range [][]string{nil, {"orders/0"}} {
				r, err := offline.PlanFolderRepair(t.Context(), vfs.OS(), c.dir(n), hopeless, func(int) {})
				testutil.Must(t, err)
				if len(r.Steps) != len(hopeless) || len(r.Steps)+len(r.Left) != 1 {
					t.Fatalf("with %v: %+v, and left %+v", hopeless, r.Steps, r.Left)
				}
				for _, step := range r.Steps {
					testutil.Must(t, r.Do(step))
					delete(want, step.Lost[0].First)
				}
				testutil.Must(t, r.Close())
			}
		}
		for _, n := range c.nodes {
			testutil.Must(t, c.start(n))
		}
		for _, n := range c.nodes {
			n.failedWith(c.topic, 0, replicaset.ErrLostReplica)
		}
		c.recovered(c.nodes[0], c.topic, raftutil.NoLeader)
		for _, n := range c.nodes {
			testutil.Eventually(t, "all records but one", func() bool {
				p, runs := n.host.Partition(c.topic.ID, 0)
				return runs && len(want) >= 9 && maps.Equal(want, testutil.Values(t, p.Log()))
			})
		}
	})
}

// TestRebuiltVotesAreDurable also checks that they match the witness of the old file.
func TestRebuiltVotesAreDurable(t *testing.T) {
	for seed := range int64(20) {
		disk, group := crashfs.New(seed), transport.GroupID{Partition: 1}
		testutil.Must(t, witness.Write(disk, "/"+votes.WitnessName, witness.Mark{Owner: 1, Writes: 9}),
			votes.Rebuild(disk, "/votes.log", map[transport.GroupID]votes.Voter{group: {Incarnation: 7, Term: 3}}))
		disk.Crash(crashfs.CrashOptions{})
		if found, registered := votes.Audit(disk, "/votes.log"); registered[group] != 7 {
			t.Fatalf("seed %d: %+v", seed, found)
		}
	}
}

// TestCrashInNodeReset checks that a power cut leaves either the old node with all that it had, or
// a new one, and loses no file. In the end its only copy of a partition can be recovered.
func TestCrashInNodeReset(t *testing.T) {
	ran := 0
	synctest.Test(t, func(t *testing.T) {
		n, topic := stoppedNode(t)
		testutil.Must(t, vfs.WriteFile(n.fs, "/data/votes.log", []byte("damage")), vfs.WriteFile(n.fs, "/data/votes.log.spare", nil))
		before := filesIn(t, n.fs, "/data")
		for seed := range int64(24 / everyNth(4)) {
			for nth, done := 1, false; !done; nth++ {
				ran++
				disk := n.fs.Clone(seed*100 + int64(nth))
				fault := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() { disk.Crash(crashfs.CrashOptions{}) }})
				done = resetNode(disk.Mount(), "/data", -1) == nil
				fault.Remove()
				disk.Crash(crashfs.CrashOptions{})
				left := filesIn(t, disk, "/data")
				requireKept(t, before, left)
				node, err := datadir.ReadNodeFile(disk, "/data")
				testutil.Must(t, err)
				old, stores := left["/data/node.json"] == before["/data/node.json"], left["/data/metadata/raft.model"] != ""
				if old && (!stores || left["/data/votes.log"] == "") || !node.Member && stores || done && node.Member {
					t.Fatalf("seed %d, change %d: %+v, with its metadata: %v", seed, nth, node, stores)
				}
				testutil.Must(t, resetNode(disk.Mount(), "/data", -1))
				requireKept(t, before, filesIn(t, disk, "/data"))
			}
		}
		testutil.Must(t, resetNode(n.fs, "/data", -1))
		n.startsWithout(topic)
		n.cluster.recovered(n, topic, n.id, n.id)
		n.cluster.equal(topic, 0, 5, n.id)
	})
	t.Attr("cases", fmt.Sprint(ran, " crash: node reset"))
}
