package leaders_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// The new node's first attempts to reach one peer fail.
func TestNewNodeMeetsItsPeersBeforeItIsReady(t *testing.T) {
	for cut, want := range map[time.Duration]bool{time.Second / 4: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			c := hosttest.New(t, 3)
			n := c.Nodes[2]
			n.Stop()
			n.FS = crashfs.New(99)
			c.Network.Cut(transporttest.Host(hosttest.Address(3)), transporttest.Host(hosttest.Address(2)))
			n.Start()
			testutil.Eventually(t, "all else to be ready", func() bool { return n.Host.Reconciler.OpenedAll() && n.Host.Ready() })
			defer time.AfterFunc(cut, c.Network.RestoreAll).Stop()
			testutil.Must(t, n.Host.WaitReady(t.Context()))
			if got := n.Host.Leaders.Reachable(2); got != want {
				t.Errorf("cut off for %v: reachable when ready: %v", cut, got)
			}
		})
	}
}

// Bootstrap brokers have replaced their connections from before they joined by the time they are
// ready.
func TestReadyFoundersStayConnected(t *testing.T) {
	for range 20 { // the order of the dials is up to the scheduler
		synctest.Test(t, func(t *testing.T) {
			c := hosttest.New(t, 3)
			for range 50 {
				for _, n := range c.Nodes {
					if !n.Host.Leaders.Reachable(1) || !n.Host.Leaders.Reachable(2) || !n.Host.Leaders.Reachable(3) {
						t.Fatalf("node %d misses another", n.Host.Node.ID())
					}
				}
				<-time.After(5 * time.Millisecond) // virtual
			}
		})
	}
}
