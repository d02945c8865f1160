package host_test

import (
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// TestCopyDoesNotCountUpAlone (D14) restarts a restored machine repeatedly, or lets it wait for
// hours, before it reaches its cluster. It must still be detected as an old copy.
func TestCopyDoesNotCountUpAlone(t *testing.T) {
	ways := map[string]func(*hosttest.Node){"restarts": func(n *hosttest.Node) { n.Stop(); n.Start() }}
	// A virtual hour takes many seconds; TestStartThatIsNotRegisteredDoesNotRise always spends one.
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		ways["hours"] = func(*hosttest.Node) { time.Sleep(time.Hour + time.Second) }
	}
	for name, alone := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				topic := c.CreateOn("orders", 1, 2, 3)
				restored, copied := c.Nodes[2], crashfs.New(99)
				before := restored.Host.Node.Incarnation()
				restored.Stop()
				hosttest.CopyDisk(t, copied, restored.FS, "/data")
				restored.Start()
				c.AwaitReady()
				c.ProduceMany(topic, 0, 10)
				for _, n := range c.Nodes[:2] {
					testutil.Eventually(t, "the last start to be saved", func() bool {
						return slices.ContainsFunc(n.Host.Node.KnownPeers(), func(p datadir.Peer) bool { return p.Starts == 2 })
					})
				}
				for _, n := range c.Nodes {
					n.Stop()
				}

				restored.FS = copied
				restored.Start()
				alone(restored)
				c.Nodes[0].Start()
				c.Nodes[1].Start()
				c.AwaitReady()
				if restored.Host.Node.Incarnation() == before {
					t.Fatal("the copy speaks for the disk that acknowledged the records")
				}
				c.AwaitAssignment(topic, 1, 2, 3)
				c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
			})
		})
	}
}

// TestStartThatIsNotRegisteredDoesNotRise covers an old copy of a disk that passes the first check,
// because a peer knows too little, and then waits for hours. Its counter must stay below the true
// disk's.
func TestStartThatIsNotRegisteredDoesNotRise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.LongTimings)
		for _, n := range c.Nodes {
			n.Stop()
		}
		c.Nodes[0].Start()
		alone := c.Nodes[0].Host.Node
		testutil.Must(t, alone.UseStart())
		before := alone.Starts()
		<-time.After(time.Hour + time.Second) // virtual
		if now := alone.Starts(); now != before {
			t.Errorf("the counter rose from %d to %d", before, now)
		}
	})
}
