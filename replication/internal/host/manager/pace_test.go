package manager_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// quietCount is more replicas than a node opens in four turns.
const quietCount = 300

// startSlowly kills all nodes and starts them, on disks that take two seconds to open a quiet replica.
func startSlowly(c *hosttest.Cluster) {
	for _, n := range c.Nodes {
		n.Stop()
		n.FS.Inject(crashfs.Fault{Op: crashfs.OpList, PathContains: "/quiet/", Repeat: true, Do: func() { time.Sleep(2 * time.Second) }})
	}
	for _, n := range c.Nodes {
		n.Start()
	}
}

// awaitEarlyLeader requires a partition to get its leader while the first node is still starting.
func awaitEarlyLeader(c *hosttest.Cluster, topic *metadata.Topic, partition int32) {
	c.Helper()
	c.Leader(topic, partition)
	if open := c.Nodes[0].Host.Replicas.Len(); open >= quietCount {
		c.Errorf("%s/%d has waited for %d replicas", topic.Name, partition, open)
	}
}

func TestBusyAndRequestedPartitionsStartFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		quiet, busy := c.Create("quiet", quietCount), c.Create("work", 1)
		c.Produce(busy, 0, 0)
		time.Sleep(2 * time.Second)
		c.Produce(busy, 0, 1)
		time.Sleep(11 * time.Second)

		startSlowly(c)
		c.Produce(busy, 0, 2)
		if open := c.Nodes[0].Host.Replicas.Len(); open > 1 {
			t.Errorf("the busy partition has waited for %d replicas", open)
		}

		c.Nodes[2].Host.Leaders.Demand([]transport.GroupID{{Topic: quiet.ID, Partition: quietCount - 1}})
		awaitEarlyLeader(c, quiet, quietCount-1)
		if _, opened := c.Nodes[0].Host.Partition(quiet.ID, quietCount/2); opened {
			t.Error("the other nodes have not opened the requested replica with their next turn")
		}

		c.AwaitReady()
		for _, n := range c.Nodes {
			if failures := n.Host.Replicas.Failures(); len(failures) > 0 {
				t.Errorf("node %d: %v", n.ID, failures)
			}
		}
	})
}

func TestLongStartFollowsTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 1, raftutil.Timings{})
		n := c.Nodes[0]
		quiet, doomed := c.Create("quiet", quietCount), c.Create("doomed", 1)
		c.Leader(doomed, 0)

		startSlowly(c)
		c.Leader(quiet, 0)
		n.FS.Inject(crashfs.Fault{Op: crashfs.OpOpen, PathContains: "/doomed/", Do: func() { t.Error("a deleted topic's replica is opened") }})
		c.Remove(doomed)
		awaitEarlyLeader(c, c.Create("new", 1), 0)

		c.AwaitReady()
		if open := n.Host.Replicas.Len(); open != quietCount+1 {
			t.Errorf("%d replicas run", open)
		}
		if !strings.Contains(n.Logs.String(), "opening replicas") {
			t.Error("the start has logged no progress")
		}
	})
}

func TestStopInTheMiddleOfAStartIsNotClean(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const quietCount = 2 * quietCount
		c := hosttest.NewWithTimings(t, 1, raftutil.Timings{})
		n := c.Nodes[0]
		quiet := c.Create("quiet", quietCount)
		c.Produce(quiet, quietCount-1, 1)

		startSlowly(c)
		c.Leader(quiet, 0)
		for _, name := range []string{"a", "b", "c"} { // each ends a pass early
			c.Leader(c.Create(name, 1), 0)
		}
		testutil.Must(t, n.Host.Shutdown(t.Context()))
		if open := n.Host.Replicas.Len(); open >= quietCount {
			t.Error("the stop has waited for the start")
		}

		n.Start()
		if n.Host.Node.CleanStop() {
			t.Error("the stop counts as clean")
		}
		c.AwaitReady()
		if offset := c.Produce(quiet, quietCount-1, 2); offset != 1 {
			t.Errorf("the next record has offset %d", offset)
		}
	})
}

func TestStartAfterACrashRewritesNoFileThatIsOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		c.Produce(c.Create("single", 1), 0, 1)
		c.Produce(c.Create("batch", replicastore.MinBatch), 0, 1)
		c.AwaitReady()
		n.FS.Crash(crashfs.CrashOptions{})
		n.Stop()

		var replaced atomic.Int32
		n.FS.Inject(crashfs.Fault{Op: crashfs.OpRename, PathContains: "/topics/", Repeat: true, Do: func() { replaced.Add(1) }})
		n.Start()
		c.AwaitReady()
		if count := replaced.Load(); count > 0 {
			t.Errorf("%d files were replaced", count)
		}
	})
}

func TestStartAfterACrashSharesTheSyncsOfQuietLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 2 * quietCount
		c := hosttest.NewWithTimings(t, 1, raftutil.Timings{})
		n := c.Nodes[0]
		quiet := c.Create("quiet", count)
		c.Produce(quiet, count-1, 1)

		var syncs atomic.Int32
		n.Stop()
		n.FS.Inject(crashfs.Fault{Op: crashfs.OpSyncDir, PathContains: "/quiet/", Repeat: true, Do: func() {
			syncs.Add(1)
			time.Sleep(100 * time.Millisecond)
		}})
		n.Start()
		c.AwaitReady()
		if got := syncs.Load(); got > count*2/3 {
			t.Errorf("%d folders were synced", got)
		}
		if offset := c.Produce(quiet, count-1, 2); offset != 1 {
			t.Errorf("the next record has offset %d", offset)
		}
	})
}
