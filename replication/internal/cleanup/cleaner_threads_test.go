package cleanup_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// manyRounds is long enough for a log to be compacted if it gets a turn.
const manyRounds = 20 * time.Second

// busyCleaner is a single node, in a bubble, that compacts all its topics every second.
type busyCleaner struct {
	*hosttest.Cluster
	threads atomic.Int64
}

func newBusyCleaner(t *testing.T, threads int64) *busyCleaner {
	c := &busyCleaner{Cluster: hosttest.NewWithTimings(t, 1, raftutil.Timings{})}
	c.threads.Store(threads)
	c.Policy = func(*metadata.Topic) policies.Topic {
		return policies.Topic{Compaction: &log.Compaction{MaxLag: time.Second}}
	}

	c.Nodes[0].Stop()
	testutil.Must(t, c.Nodes[0].TryStart(func(config *host.Config) {
		config.Cleaner = func(*metadata.View) policies.Cleaner {
			return policies.Cleaner{Interval: time.Second, Horizons: time.Second, Threads: int(c.threads.Load())}
		}
	}))
	c.AwaitReady()
	return c
}

// table creates a topic in which each of five keys has two records.
func (c *busyCleaner) table(name string) *compacted {
	table := &compacted{Cluster: c.Cluster, topic: c.CreateOn(name, 1)}
	table.write(0, 5, true)
	table.write(0, 5, true)
	return table
}

// stall makes the next compaction of a topic wait until resume is called or the test ends.
func (c *busyCleaner) stall(name string) (begun func() bool, resume func()) {
	resumed := make(chan struct{})
	resume = sync.OnceFunc(func() { close(resumed) })
	c.Cleanup(resume)

	fault := c.Nodes[0].FS.Inject(crashfs.Fault{
		Op: crashfs.OpCreate, PathContains: "/" + name + "/", PathEnds: ".log" + segment.SwapSuffix, Stall: resumed,
	})
	return func() bool { return fault.Fired() > 0 }, resume
}

// stalledTable is table, and returns when the compaction has begun, which then waits for resume.
func (c *busyCleaner) stalledTable(name string) (table *compacted, resume func()) {
	begun, resume := c.stall(name)
	table = c.table(name)
	table.until("the compaction of "+name+" to begin", begun)
	return table, resume
}

func (c *compacted) awaitCompaction() {
	c.Helper()
	c.until("the compaction of "+c.topic.Name, func() bool { return c.have(5, 1) })
}

func (c *compacted) requireNoTurn() {
	c.Helper()
	time.Sleep(manyRounds)
	if !c.have(10, 1) {
		c.Fatalf("%s was compacted to %d records while no thread was free", c.topic.Name, c.read(1))
	}
}

func TestLongCompactionDelaysNeitherInternalTopicsNorHorizons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBusyCleaner(t, 1)
		large, resume := c.stalledTable("large")

		c.table("__consumer_offsets").awaitCompaction()

		other := c.table("other")
		other.requireNoTurn()
		if horizon := other.replica(1).Log().CompactionProgress().Horizon; horizon != 10 {
			t.Errorf("the horizon of a log that waits is at offset %d, want its end", horizon)
		}

		resume()
		large.awaitCompaction()
		other.awaitCompaction()
	})
}

func TestCleanerThreadsBoundTheLogsAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBusyCleaner(t, 2)
		c.stalledTable("first")
		_, resumeSecond := c.stalledTable("second")

		third := c.table("third")
		third.requireNoTurn()

		resumeSecond()
		third.awaitCompaction()
	})
}

// A compaction that began as the only one has the memory of both threads, and must give it back.
func TestMoreCleanerThreadsWaitForTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newBusyCleaner(t, 1)
		large, resume := c.stalledTable("large")
		other := c.table("other")

		c.threads.Store(2)
		other.requireNoTurn()

		// The compaction of the large log ends unfinished. When it begins anew, it stalls again.
		begunAgain, resumeAgain := c.stall("large")
		resume()
		other.awaitCompaction()
		large.until("the second start", begunAgain)

		resumeAgain()
		large.awaitCompaction()
	})
}
