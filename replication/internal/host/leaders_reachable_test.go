package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestNewNodeMeetsItsPeersBeforeItIsReady: its first attempts to reach one of them fail.
func TestNewNodeMeetsItsPeersBeforeItIsReady(t *testing.T) {
	for cut, want := range map[time.Duration]bool{time.Second / 4: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			c := newHosts(t, 3)
			n := c.nodes[2]
			n.stop()
			n.fs = crashfs.New(99)
			c.network.Cut(transporttest.Host(hostAddress(3)), transporttest.Host(hostAddress(2)))
			n.start()
			testutil.Eventually(t, "all else to be ready", func() bool { return n.host.Reconciler.OpenedAll() && n.host.ready() })
			defer time.AfterFunc(cut, c.network.RestoreAll).Stop()
			testutil.Must(t, n.host.WaitReady(t.Context()))
			if got := n.host.Leaders.Reachable(2); got != want {
				t.Errorf("cut off for %v: reachable when ready: %v", cut, got)
			}
		})
	}
}

// TestReadyFoundersStayConnected: the connections from before they had joined are gone by then.
func TestReadyFoundersStayConnected(t *testing.T) {
	for range 20 { // who dials when is up to the scheduler
		synctest.Test(t, func(t *testing.T) {
			c := newHosts(t, 3)
			for range 50 {
				for _, n := range c.nodes {
					if !n.host.Leaders.Reachable(1) || !n.host.Leaders.Reachable(2) || !n.host.Leaders.Reachable(3) {
						t.Fatalf("node %d misses another", n.host.Node.ID())
					}
				}
				<-time.After(5 * time.Millisecond) // virtual
			}
		})
	}
}
