package host_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

func expecting(cluster string) func(*host.Config) {
	return func(c *host.Config) { c.ExpectCluster = cluster }
}

func TestNodesWithoutTheirVolumesFoundNoCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		cluster := c.Nodes[0].Host.Node.ClusterID()
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 5)

		var volumes []*crashfs.FS
		for _, n := range c.Nodes {
			n.Stop()
			volumes = append(volumes, n.FS)
			n.Wipe()
		}
		for _, n := range c.Nodes {
			testutil.Must(t, n.TryStart(expecting(cluster)))
		}
		time.Sleep(time.Minute)
		for _, n := range c.Nodes {
			if found := n.Host.Node.ClusterID(); found != "" || !n.Logs.Has("if its volume is not mounted") {
				t.Errorf("node %d is in cluster %q, and waits for: %s", n.ID, found, n.Host.Meta.Waiting())
			}
			n.Stop()
		}

		for i, n := range c.Nodes {
			n.FS = volumes[i]
			testutil.Must(t, n.TryStart(expecting(cluster)))
		}
		c.AwaitReady()
		c.AwaitEqualLogs(topic, 0, 5, 1, 2, 3)
	})
}

func TestEmptyDiskJoinsOnlyTheExpectedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		n := c.Nodes[2]
		cluster := n.Host.Node.ClusterID()
		n.Stop()
		if err := n.TryStart(expecting("another")); !errors.Is(err, datadir.ErrOtherCluster) {
			t.Fatalf("a start on a folder of another cluster: %v", err)
		}

		n.Wipe()
		testutil.Must(t, n.TryStart(expecting("another")))
		time.Sleep(time.Minute)
		if found := n.Host.Node.ClusterID(); found != "" || !n.Logs.Has("belongs to cluster "+cluster) {
			t.Fatalf("the node is in cluster %q, and waits for: %s", found, n.Host.Meta.Waiting())
		}

		n.Stop()
		testutil.Must(t, n.TryStart(expecting(cluster)))
		c.AwaitReady()
		if found := n.Host.Node.ClusterID(); found != cluster {
			t.Errorf("the node is in cluster %q, want %s", found, cluster)
		}
	})
}
