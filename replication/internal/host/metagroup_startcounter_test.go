package host

import (
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestCopyDoesNotCountUpAlone (D14) restarts a restored machine repeatedly, or lets it wait for
// hours, before it reaches its cluster. It must still be detected as an old copy.
func TestCopyDoesNotCountUpAlone(t *testing.T) {
	ways := map[string]func(*hostNode){"restarts": func(n *hostNode) { n.stop(); n.start() }}
	// A virtual hour takes many seconds; TestStartThatIsNotRegisteredDoesNotRise always spends one.
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		ways["hours"] = func(*hostNode) { time.Sleep(time.Hour + time.Second) }
	}
	for name, alone := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 3)
				topic := c.createOn("orders", 1, 2, 3)
				restored, copied := c.nodes[2], crashfs.New(99)
				before := restored.host.Node.Incarnation()
				restored.stop()
				copyDisk(t, copied, restored.fs, "/data")
				restored.start()
				c.ready()
				c.produceMany(topic, 0, 10)
				for _, n := range c.nodes[:2] {
					testutil.Eventually(t, "the last start to be saved", func() bool {
						return slices.ContainsFunc(n.host.Node.KnownPeers(), func(p datadir.Peer) bool { return p.Starts == 2 })
					})
				}
				for _, n := range c.nodes {
					n.stop()
				}

				restored.fs = copied
				restored.start()
				alone(restored)
				c.nodes[0].start()
				c.nodes[1].start()
				c.ready()
				if restored.host.Node.Incarnation() == before {
					t.Fatal("the copy speaks for the disk that acknowledged the records")
				}
				c.settledOn(topic, 1, 2, 3)
				c.equal(topic, 0, 10, 1, 2, 3)
			})
		})
	}
}

// TestStartThatIsNotRegisteredDoesNotRise covers an old copy of a disk that passes the first check,
// because a peer knows too little, and then waits for hours. Its counter must stay below the true
// disk's.
func TestStartThatIsNotRegisteredDoesNotRise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.LongTimings)
		for _, n := range c.nodes {
			n.stop()
		}
		c.nodes[0].start()
		alone := c.nodes[0].host.Node
		testutil.Must(t, alone.UseStart())
		before := alone.Starts()
		<-time.After(time.Hour + time.Second) // virtual
		if now := alone.Starts(); now != before {
			t.Errorf("the counter rose from %d to %d", before, now)
		}
	})
}
