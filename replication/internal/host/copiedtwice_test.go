package host_test

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/repair/offline"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
)

// A folder is copied while its broker runs, and again after the broker has ended, without deleting.
// In between, segments are sealed and trimmed, a topic is deleted, and the journal is removed.
func TestFolderThatWasCopiedTwice(t *testing.T) {
	for ending, end := range map[string]func(*hosttest.Node){
		"stopped": (*hosttest.Node).Stop,
		"killed after a restart": func(n *hosttest.Node) {
			n.Stop()
			n.Start()
			n.Cluster.AwaitReady()
			n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepEverything})
			n.Stop()
		},
	} {
		t.Run(ending, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { copyTwice(t, end) })
		})
	}
}

func copyTwice(t *testing.T, end func(*hosttest.Node)) {
	const values, trimmed = 150, 100
	c := hosttest.NewSmallSegments(t, 1)
	n := c.Nodes[0]
	topic, deleted := c.Create("orders", journalPartitions), c.Create("deleted", 1)
	c.ProduceMany(deleted, 0, 5)
	produceInTurn(c, topic, 0, 20)

	moved := crashfs.New(2)
	hosttest.CopyDisk(t, moved, n.FS, "/data")
	if !testutil.IsOnDisk(moved, "/data/journal") {
		t.Fatal("the first copy has no journal")
	}

	produceInTurn(c, topic, 20, values)
	_, err := c.Leader(topic, 0).Trim(t.Context(), trimmed)
	testutil.Must(t, err)
	c.Remove(deleted)

	// While the metadata still has the deletion, a start removes the topic's folder instead of setting it aside.
	testutil.Eventually(t, "the deletion to be confirmed", func() bool {
		_, pending := n.Host.Meta.View().Deletion(deleted.ID)
		return !pending
	})
	testutil.Eventually(t, "the first segment to be deleted", func() bool {
		return !testutil.IsOnDisk(n.FS, n.ReplicaDir(topic, 0)+"/"+segment.LogName(0))
	})
	want := testutil.Values(t, c.Leader(topic, 1).Log())
	end(n)
	hosttest.CopyDisk(t, moved, n.FS, "/data")
	n.FS = moved

	found, err := offline.AuditFolder(t.Context(), moved, n.ReplicaDir(topic, 0), func(int) {})
	testutil.Must(t, err)
	for _, f := range found.Findings {
		if f.Kind != segment.FindingUnfinished {
			t.Errorf("before the start, the audit finds %+v", f)
		}
	}

	n.Start()
	c.AwaitReady()
	for p := range int32(journalPartitions) {
		if offset := c.Produce(topic, p, values); offset != values {
			t.Errorf("partition %d goes on at offset %d", p, offset)
		}
	}
	want[values] = values
	if got := testutil.Values(t, c.Leader(topic, 1).Log()); !maps.Equal(got, want) {
		t.Errorf("partition 1 has %v", got)
	}

	time.Sleep(time.Second)
	if corrupt := n.Host.Repair.Stats().Found; corrupt > 0 {
		t.Errorf("%d files are called corrupt", corrupt)
	}
	if n.QuarantinedOf(topic) != 1 || n.QuarantinedOf(deleted) != 1 {
		t.Error("the trimmed segment or the deleted topic is not in the quarantine")
	}
}
