package host

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// survivor opens the metadata of a stopped node.
func (n *hostNode) survivor() (*metagroup.MetadataSurvivor, error) {
	return metagroup.OpenMetadataSurvivor(n.fs.Mount(), "/data", modelStores)
}

// recoverMetadata makes a stopped node the only voter.
func (n *hostNode) recoverMetadata(gone ...metadata.NodeID) error {
	n.cluster.Helper()
	s, err := n.survivor()
	testutil.Must(n.cluster, err)
	defer func() { testutil.Must(n.cluster, s.Close()) }()
	return s.Recover(gone)
}

// TestRecoverMetadata loses the disks of two of three brokers. The third continues with all that it
// has, and the others join it: one with an empty disk, and one whose old disk turned up after it
// was given up.
func TestRecoverMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		orders, own := c.create("orders", 1), c.createOn("own", 1)
		c.produceMany(orders, 0, 30)
		c.produceMany(own, 0, 10)
		c.holds(orders, 1, 30)
		survivor, wiped, found := c.nodes[0], c.nodes[1], c.nodes[2]
		before := testutil.Values(t, partitionOn(t, survivor, orders).Log())
		if _, err := survivor.survivor(); !errors.Is(err, datadir.ErrInUse) {
			t.Fatalf("the metadata of a running broker was opened: %v", err)
		}
		for _, n := range c.nodes {
			n.stop()
		}
		wiped.wipe()
		wiped.start() // and waits
		if _, err := wiped.survivor(); err == nil {
			t.Fatal("an empty disk survives")
		}
		for _, gone := range [][]metadata.NodeID{nil, {2}, {3}} {
			if err := survivor.recoverMetadata(gone...); !errors.Is(err, metagroup.ErrHasQuorum) {
				t.Errorf("gone %v: %v", gone, err)
			}
		}
		for _, gone := range [][]metadata.NodeID{{1, 2}, {2, 9}} {
			if err := survivor.recoverMetadata(gone...); !errors.As(err, new(*metadata.Refusal)) {
				t.Errorf("gone %v: %v", gone, err)
			}
		}
		testutil.Must(t, survivor.recoverMetadata(2, 3))
		survivor.start()
		old := found.incarnation()
		found.start()
		c.leader(own, 0)
		c.holds(own, 1, 10)
		c.leaderless(survivor, orders)
		c.recovered(survivor, orders, raftutil.NoLeader, 2, 3)
		c.ready()
		if now := found.host.Node.Incarnation(); now == old {
			t.Errorf("a disk that was given up takes part as %s", now)
		}
		c.produceMany(orders, 30, 35)
		c.settledOn(orders, 1, 2, 3)
		for _, n := range c.nodes {
			c.holds(orders, n.id, 35)
			extends(t, before, testutil.Values(t, partitionOn(t, n, orders).Log()))
		}
		testutil.Eventually(t, "all brokers to vote", func() bool {
			q, err := survivor.host.Meta.Quorum(t.Context())
			voters := 0
			for _, m := range q.Members {
				if m.Voter {
					voters++
				}
			}
			return err == nil && voters == 3 && len(q.Members) == 3
		})
		survivor.stop() // the others can do without it
		c.createOn("later", 2, 3)
	})
}

// incarnation reads the incarnation of a stopped node.
func (n *hostNode) incarnation() metadata.Incarnation {
	n.cluster.Helper()
	own, err := datadir.Inspect(n.fs.Mount(), "/data")
	testutil.Must(n.cluster, err)
	defer own.Close()
	return own.Incarnation()
}
