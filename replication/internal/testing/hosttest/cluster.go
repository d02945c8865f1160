package hosttest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/metamodel"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/cleanup"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment/vfs"
)

// Cluster is a cluster of whole nodes in this process.
type Cluster struct {
	*testing.T
	Network *transporttest.Network
	Nodes   []*Node
	timings raftutil.Timings // of the nodes that start
	// Policy and RetentionInterval of all nodes, for starts to come.
	Policy            func(*metadata.Topic) policies.Topic
	RetentionInterval time.Duration
	RetentionWait     time.Duration
	LookInterval      time.Duration
	Balance           policies.Balance
	reserve           int64
	Scrub             policies.Scrub
	Rebalance         policies.Rebalance
	TombstoneReaders  cleanup.Readers
}

// Node is a disk, and the host that runs on it, if any.
type Node struct {
	Cluster *Cluster
	ID      metadata.NodeID
	FS      *crashfs.FS
	Logs    *testutil.LogBuffer
	Host    *host.Host
	Address string // its RPC address at the next start; Address(ID) if empty
}

func Address(id metadata.NodeID) string { return fmt.Sprintf("broker%d:1", id) }

func New(t *testing.T, count int) *Cluster {
	t.Helper()
	return NewBalancing(t, count, testutil.QuickTimings, policies.Balance{})
}

// NewWithTimings is New with other raft timeouts.
func NewWithTimings(t *testing.T, count int, timings raftutil.Timings) *Cluster {
	t.Helper()
	return NewBalancing(t, count, timings, policies.Balance{})
}

func NewBalancing(t *testing.T, count int, timings raftutil.Timings, balance policies.Balance) *Cluster {
	t.Helper()
	c := &Cluster{T: t, Network: transporttest.New(), timings: timings, Balance: balance}
	for id := metadata.NodeID(1); id <= metadata.NodeID(count); id++ {
		c.Nodes = append(c.Nodes, &Node{Cluster: c, ID: id, FS: crashfs.New(int64(id)), Logs: &testutil.LogBuffer{}})
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	t.Cleanup(func() {
		for _, n := range c.Nodes {
			n.Stop()
			if t.Failed() {
				t.Logf("log of node %d:\n%s", n.ID, n.Logs.String())
			}
		}
	})
	c.AwaitReady()
	return c
}

func (n *Node) Start() {
	n.Cluster.Helper()
	testutil.Must(n.Cluster, n.TryStart())
}

// TryStart starts the node with a changed configuration.
func (n *Node) TryStart(changes ...func(*host.Config)) error {
	t := n.Cluster
	t.Helper()
	var list []string
	for _, peer := range t.Nodes {
		list = append(list, Address(peer.ID))
	}
	if len(list) == 1 {
		list = nil
	}
	address := cmp.Or(n.Address, Address(n.ID))
	listener, err := t.Network.Listen(address)
	testutil.Must(t, err)
	config := host.Config{
		FS: n.FS.Mount(), DataDir: "/data", Node: n.ID, Listener: listener, Dial: t.Network.Dialer(transporttest.Host(address)),
		RPCAddress: address, KafkaAddress: fmt.Sprintf("broker%d:9092", n.ID), Join: list,
		MetaStores: func(fsys vfs.FS, dir string) (datadir.MetaStores, error) { return metamodel.Open(fsys, dir) },
		Timings:    t.timings, Balance: t.Balance, Rebalance: t.Rebalance, Scrub: t.Scrub, DiskReserve: t.reserve,
		RetentionInterval: t.RetentionInterval, RetentionWait: t.RetentionWait,
		LookInterval: t.LookInterval, TombstoneReaders: t.TombstoneReaders,
		Logger: n.Logger(),
		Fatal:  func(err error) { t.Logf("node %d: fatal: %v", n.ID, err) },
	}
	if policy := t.Policy; policy != nil {
		config.Policy = func(_ *metadata.View, topic *metadata.Topic) policies.Topic { return policy(topic) }
	}
	for _, change := range changes {
		change(&config)
	}
	n.Host, err = host.Open(t.Context(), config)
	return err
}

// Stop closes the node without transferring its leaderships.
func (n *Node) Stop() {
	if n.Host != nil {
		_ = n.Host.Close() // a disk that crashed fails it
		n.Host = nil
	}
}

// AwaitReady waits until every running node can serve.
func (c *Cluster) AwaitReady() {
	c.Helper()
	for _, n := range c.Nodes {
		if n.Host == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(c.Context(), testutil.Timeout)
		err := n.Host.WaitReady(ctx)
		cancel()
		if err != nil {
			c.Fatalf("node %d is not ready: %v (%s)", n.ID, err, n.Host.Meta.Waiting())
		}
	}
}

// Running returns the first node that runs.
func (c *Cluster) Running() *Node {
	for _, n := range c.Nodes {
		if n.Host != nil {
			return n
		}
	}
	c.Fatal("no node runs")
	return nil
}

// ModelStores opens the metadata stores that the nodes of a Cluster use.
func ModelStores(fsys vfs.FS, dir string) (datadir.MetaStores, error) {
	return metamodel.Open(fsys, dir)
}

// Logger writes into the node's logs.
func (n *Node) Logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(n.Logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// Join adds a node with an empty disk to the cluster.
func (c *Cluster) Join() *Node {
	c.Helper()
	id := metadata.NodeID(len(c.Nodes) + 1)
	n := &Node{Cluster: c, ID: id, FS: crashfs.New(int64(id)), Logs: &testutil.LogBuffer{}}
	c.Nodes = append(c.Nodes, n)
	n.Start()
	c.AwaitReady()
	return n
}

// NewOnVolumes returns nodes on these disks, not started, with a reserve and the product's clocks.
func NewOnVolumes(t *testing.T, segmentBytes int64, disks ...*crashfs.FS) *Cluster {
	c := &Cluster{T: t, Network: transporttest.New(), reserve: DiskReserve, Balance: policies.Balance{Interval: time.Second},
		Policy: func(*metadata.Topic) policies.Topic { return policies.Topic{SegmentBytes: segmentBytes} }}
	for i, disk := range disks {
		n := &Node{Cluster: c, ID: metadata.NodeID(i + 1), FS: disk, Logs: &testutil.LogBuffer{}}
		c.Nodes = append(c.Nodes, n)
		t.Cleanup(func() {
			if n.Stop(); t.Failed() {
				t.Logf("log of node %d:\n%s", n.ID, n.Logs.String())
			}
		})
	}
	return c
}

const DiskReserve = 2 << 20

// NewSmallSegments is a cluster whose logs are cut into segments of 4 KiB.
func NewSmallSegments(t *testing.T, count int) *Cluster {
	t.Helper()
	c := New(t, count)
	c.Policy = func(*metadata.Topic) policies.Topic { return policies.Topic{SegmentBytes: 4 << 10} }
	for _, n := range c.Nodes {
		n.Stop()
		n.Start()
	}
	c.AwaitReady()
	return c
}
