package host

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// A peer is reachable until an attempt to reach it has failed: else a broker that
// has just started would tell clients that it is alone.
func TestPeersAreReachableUntilTried(t *testing.T) {
	node, err := datadir.Open(vfs.OS(), t.TempDir(), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	dialled, refuse := make(chan struct{}, 100), make(chan struct{})
	mux := transport.New(transport.Config{Identity: node.Identity, Logger: testutil.Discard(),
		Dial: func(context.Context, string) (net.Conn, error) {
			dialled <- struct{}{}
			select {
			case <-refuse:
			case <-t.Context().Done():
			}
			return nil, syscall.ECONNREFUSED
		}})
	mux.Start()
	defer mux.Close()
	h := &Host{node: node, mux: mux}
	if !h.Reachable(1) || !h.Reachable(2) {
		t.Error("this node, or one whose address is not known yet, counts as unreachable")
	}
	mux.SetAddress(2, "peer:1")
	<-dialled
	if !h.Reachable(2) {
		t.Error("a peer counts as unreachable while it is dialled for the first time")
	}
	close(refuse)
	for deadline := time.Now().Add(time.Minute); h.Reachable(2); <-time.After(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("a peer that refuses counts as reachable")
		}
	}
}

// TestNewNodeMeetsItsPeersBeforeItIsReady: its first attempts to reach one of them fail.
func TestNewNodeMeetsItsPeersBeforeItIsReady(t *testing.T) {
	for cut, want := range map[time.Duration]bool{meetPatience / 4: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			c := newHosts(t, 3)
			n := c.nodes[2]
			n.stop()
			n.fs = crashfs.New(99)
			c.network.Cut(transporttest.Host(hostAddress(3)), transporttest.Host(hostAddress(2)))
			n.start()
			testutil.Eventually(t, "all else to be ready", func() bool { return n.host.recovered() && n.host.ready() })
			defer time.AfterFunc(cut, c.network.RestoreAll).Stop()
			testutil.Must(t, n.host.WaitReady(t.Context()))
			if got := n.host.Reachable(2); got != want {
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
					if !n.host.Reachable(1) || !n.host.Reachable(2) || !n.host.Reachable(3) {
						t.Fatalf("node %d misses another", n.host.Node())
					}
				}
				<-time.After(5 * time.Millisecond) // virtual
			}
		})
	}
}
