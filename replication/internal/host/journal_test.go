package host_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/repair/offline"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const journalPartitions = 6

// produceInTurn gives each partition the values [from, to).
func produceInTurn(c *hosttest.Cluster, topic *metadata.Topic, from, to uint64) {
	for v := from; v < to; v++ {
		for p := range int32(journalPartitions) {
			c.Produce(topic, p, v)
		}
	}
}

func cutPower(nodes ...*hosttest.Node) {
	for _, n := range nodes {
		n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	}
	for _, n := range nodes {
		n.Stop()
	}
}

func TestPowerCutWithRecordsInTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n, topic := c.Nodes[0], c.Create("orders", journalPartitions)
		produceInTurn(c, topic, 0, 2)
		trace := n.FS.Trace()
		produceInTurn(c, topic, 2, 100) // enough for index entries, which say that frames are synced
		trace.Stop()
		if own := trace.Count(crashfs.OpSync, "0.log"); own > 0 {
			t.Errorf("%d syncs of segments", own)
		}
		cutPower(n)
		found, err := offline.AuditFolder(t.Context(), n.FS, "/data", func(int) {})
		testutil.Must(t, err)
		for _, f := range found.Findings {
			if f.Kind != segment.FindingUnfinished && f.File != "/data/metadata/raft.db" && f.File != "/data/metadata" {
				t.Errorf("before the start, the audit finds %+v", f)
			}
		}
		if found.Frames < 100*journalPartitions {
			t.Errorf("the audit has seen %d frames", found.Frames)
		}
		n.Start()
		for p := range int32(journalPartitions) {
			c.AwaitEqualLogs(topic, p, 100, 1)
		}
		if n.Logs.Has("gives no votes") {
			t.Error("a replica was on probation")
		}
	})
}

// Nodes 1 and 2 acknowledge, and node 1 loses its journal in a power cut. It must not make a majority
// with node 3, which has none of that.
func TestLostJournalLosesNothingAcknowledged(t *testing.T) {
	for what, damage := range map[string]func(*crashfs.FS) error{
		"missing": func(d *crashfs.FS) error { return d.Remove("/data/journal") },
		"corrupt": func(d *crashfs.FS) error { return d.FlipBit("/data/journal", 8*5000) },
		"truncated": func(d *crashfs.FS) error {
			file, err := d.Open("/data/journal")
			if err != nil {
				return err
			}
			defer file.Close()
			return file.Truncate(4096)
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				topic := c.Create("orders", journalPartitions)
				produceInTurn(c, topic, 0, 2)
				c.Nodes[2].Stop()
				produceInTurn(c, topic, 2, 70)
				cutPower(c.Nodes[0], c.Nodes[1])
				testutil.Must(t, damage(c.Nodes[0].FS))
				c.Nodes[0].Start()
				c.Nodes[2].Start()
				<-time.After(time.Minute) // time for a wrong election
				c.Nodes[1].Start()
				for p := range int32(journalPartitions) {
					c.AwaitEqualLogs(topic, p, 70, 1, 2, 3)
				}
				if !c.Nodes[0].Logs.Has("the journal is corrupt") {
					t.Error("node 1 has not said what happened")
				}
			})
		})
	}
}

// Node 1 was the only voter of a partition a moment before it loses its journal. If it forgot the new
// voters, it would elect itself, without what they have.
func TestLostJournalKeepsTheVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		n, busy, topic := c.Nodes[0], c.Create("busy", journalPartitions), c.CreateOn("orders", 1)
		produceInTurn(c, busy, 0, 2)
		c.Reassign(topic, 1, 2, 3)
		c.AwaitAssignment(topic, 1, 2, 3)
		c.ProduceMany(topic, 0, 3)
		c.AwaitEqualLogs(topic, 0, 3, 1, 2, 3)
		cutPower(c.Nodes...)
		testutil.Must(t, n.FS.Remove("/data/journal"))
		n.Start()
		c.Nodes[1].Start()
		<-time.After(time.Second) // time for a wrong election
		c.Nodes[2].Start()
		c.ProduceMany(topic, 3, 4)
		c.AwaitEqualLogs(topic, 0, 4, 1, 2, 3)
	})
}
