package metagroup

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

func TestNormalize(t *testing.T) {
	got := normalize([]string{" b:1", "a:1", "", "b:1 "})
	if !slices.Equal(got, []string{"a:1", "b:1"}) {
		t.Errorf("%q", got)
	}
}

func TestBrokerOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		alone := net.add(5).start() // a cluster of its own
		alone.serves()
		cluster := alone.node.ClusterID()
		alone.stop()
		nodes := net.bootstrapped(3)
		alone.list = nodes[0].list
		alone.start().serves()
		if alone.node.ClusterID() != cluster || nodes[0].group.View().BrokerCount() != 3 {
			t.Error("a broker of another cluster was taken in")
		}
		other := nodes[0].node.ClusterID()
		testutil.Eventually(t, "a line that says so", func() bool {
			return alone.logs.Has(`level=ERROR msg="a --join address belongs to another cluster`)
		})
		if !alone.logs.Has("its_cluster=" + other + " own_cluster=" + cluster) {
			t.Error("the line does not name both clusters")
		}
		_, _, err := alone.mux.CallAddress(context.Background(), "host1:1", transport.MethodFounding, []byte("{}"))
		if !errors.Is(err, transport.ErrRefusedIdentity) {
			t.Errorf("the handshake between two clusters: %v", err)
		}
	})
}

// TestForeignClusterIsLoggedOnce checks that a foreign cluster is logged once for all its brokers,
// even if they start later. A node that lists only its own cluster logs nothing.
func TestForeignClusterIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		alone := net.add(5).start()
		alone.serves()
		alone.stop()
		nodes := net.bootstrapNodes(3)
		alone.list = nodes[0].list
		alone.start().serves()
		for _, n := range nodes {
			n.start()
		}
		for _, n := range nodes {
			n.serves()
		}
		const line = "a --join address belongs to another cluster"
		testutil.Eventually(t, "a line that says so", func() bool { return alone.logs.Has(line) })
		alone.group.warnOfForeignClusters() // all addresses respond now
		nodes[0].group.warnOfForeignClusters()
		if n := alone.logs.Count(line); n != 2 {
			t.Errorf("it is said %d times", n)
		}
		if nodes[0].logs.Has(line) {
			t.Error("a member takes its own cluster for another one")
		}
	})
}
