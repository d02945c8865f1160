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

// TestCopyDoesNotCountUpAlone (D14): a restored machine is started again and again, or waits for
// hours, before it reaches its cluster. It is an old copy still.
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
				before := restored.host.Incarnation()
				restored.stop()
				copyDisk(t, copied, restored.fs, "/data")
				restored.start()
				c.ready()
				c.produceMany(topic, 0, 10)
				for _, n := range c.nodes[:2] {
					testutil.Eventually(t, "the last start to be saved", func() bool {
						return slices.ContainsFunc(n.host.node.KnownPeers(), func(p datadir.Peer) bool { return p.Starts == 2 })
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
				if restored.host.Incarnation() == before {
					t.Fatal("the copy speaks for the disk that acknowledged the records")
				}
				c.settledOn(topic, 1, 2, 3)
				c.equal(topic, 0, 10, 1, 2, 3)
			})
		})
	}
}
