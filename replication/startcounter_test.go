package replication

import (
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestCopyDoesNotCountUpAlone (D14): a restored machine is started again and again, or waits for
// hours, before it reaches its cluster. It is an old copy still.
func TestCopyDoesNotCountUpAlone(t *testing.T) {
	ways := map[string]func(*hostNode){"restarts": func(n *hostNode) { n.stop(); n.start() }}
	// A virtual hour takes many seconds; TestStartThatIsNotRegisteredDoesNotRise always spends one.
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		ways["hours"] = func(*hostNode) { time.Sleep(hourly + time.Second) }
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
					eventually(t, "the last start to be saved", func() bool {
						return slices.ContainsFunc(n.host.node.knownPeers(), func(p peerEntry) bool { return p.Starts == 2 })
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

// TestStartThatWasUsedIsNotUsedAgain: the cluster would take an honest disk for a copy.
func TestStartThatWasUsedIsNotUsedAgain(t *testing.T) {
	disk := crashfs.New(1)
	n := onBoot(t, disk, "boot")
	must(t, n.becomeMember("C1", nil))
	for i, start := range []struct {
		want uint64
		used bool
	}{{2, false}, {2, true}, {3, true}, {4, false}, {4, false}} {
		disk.Crash(crashfs.CrashOptions{})
		_ = n.Close()
		if n = onBoot(t, disk, "boot"); n.Starts() != start.want {
			t.Fatalf("restart %d has the number %d, want %d", i+1, n.Starts(), start.want)
		}
		if start.used {
			must(t, n.useStart())
		}
	}
}
