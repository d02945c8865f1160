package offline_test

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/offline"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/state/witness"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// TestRepairWithoutAGoodCopy (D11) corrupts the same record on all replicas. None is changed
// without the operator, none keeps its votes afterwards, and in the end they are equal.
func TestRepairWithoutAGoodCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewOnRealDisk(t)
		record := testutil.Batch(-1, -1, -1, 2)[segment.HeaderSize:]
		for _, n := range c.Nodes {
			testutil.Must(t, c.Start(n))
		}
		c.AwaitReady()
		c.AwaitEqualLogs(c.Topic, 0, 10, 1, 2, 3)
		want := testutil.Values(t, c.Leader(c.Topic, 0).Log())
		for _, n := range c.Nodes {
			n.Stop()
			path := hosttest.NewestOf(c.Dir(n), "topics/orders/*/*.log")
			data, err := os.ReadFile(path)
			testutil.Must(t, err)
			data[bytes.Index(data, record)] ^= 1
			testutil.Must(t, os.WriteFile(path, data, 0o644))
			for _, hopeless := range [][]string{nil, {"orders/0"}} {
				r, err := offline.PlanFolderRepair(t.Context(), vfs.OS(), c.Dir(n), hopeless, func(int) {})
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
		for _, n := range c.Nodes {
			testutil.Must(t, c.Start(n))
		}
		for _, n := range c.Nodes {
			n.AwaitFailure(c.Topic, 0, replicaset.ErrLostReplica)
		}
		c.MustRecover(c.Nodes[0], c.Topic, raftutil.NoLeader)
		for _, n := range c.Nodes {
			testutil.Eventually(t, "all records but one", func() bool {
				p, runs := n.Host.Partition(c.Topic.ID, 0)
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
		n, topic := hosttest.StoppedNode(t)
		testutil.Must(t, vfs.WriteFile(n.FS, "/data/votes.log", []byte("damage")), vfs.WriteFile(n.FS, "/data/votes.log.spare", nil))
		before := hosttest.FilesIn(t, n.FS, "/data")
		for seed := range int64(24 / hosttest.EveryNth(4)) {
			for nth, done := 1, false; !done; nth++ {
				ran++
				disk := n.FS.Clone(seed*100 + int64(nth))
				fault := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() { disk.Crash(crashfs.CrashOptions{}) }})
				done = hosttest.ResetNode(disk.Mount(), "/data", -1) == nil
				fault.Remove()
				disk.Crash(crashfs.CrashOptions{})
				left := hosttest.FilesIn(t, disk, "/data")
				hosttest.RequireKept(t, before, left)
				node, err := datadir.ReadNodeFile(disk, "/data")
				testutil.Must(t, err)
				old, stores := left["/data/node.json"] == before["/data/node.json"], left["/data/metadata/raft.model"] != ""
				if old && (!stores || left["/data/votes.log"] == "") || !node.Member && stores || done && node.Member {
					t.Fatalf("seed %d, change %d: %+v, with its metadata: %v", seed, nth, node, stores)
				}
				testutil.Must(t, hosttest.ResetNode(disk.Mount(), "/data", -1))
				hosttest.RequireKept(t, before, hosttest.FilesIn(t, disk, "/data"))
			}
		}
		testutil.Must(t, hosttest.ResetNode(n.FS, "/data", -1))
		n.StartsWithout(topic)
		n.Cluster.MustRecover(n, topic, n.ID, n.ID)
		n.Cluster.AwaitEqualLogs(topic, 0, 5, n.ID)
	})
	t.Attr("cases", fmt.Sprint(ran, " crash: node reset"))
}
