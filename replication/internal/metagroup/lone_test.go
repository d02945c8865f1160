package metagroup

import (
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/network/history"
)

// A handshake that began before the node was a member reports its own cluster as another.
func TestOwnClusterIsNoOtherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestCluster(t).add(1).start()
		n.serves()
		dialFrom := func(cluster string) {
			n.group.guard.Met(history.Meeting{Kind: history.OtherCluster, Node: 2, Cluster: cluster, Expected: true})
			synctest.Wait()
		}

		dialFrom(n.node.ClusterID())
		if err := n.fatalError(); err != nil {
			t.Fatalf("its own cluster has stopped the node: %v", err)
		}

		dialFrom("another")
		if n.fatalError() == nil {
			t.Error("another cluster has not stopped the node")
		}
	})
}
