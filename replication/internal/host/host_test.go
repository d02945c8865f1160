package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/balancer"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/repair"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicastore"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/metamodel"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// hosts is a cluster of whole nodes in this process.
type hosts struct {
	*testing.T
	network *transporttest.Network
	nodes   []*hostNode
	timings raftutil.Timings // of the nodes that start
	// policy and retentionInterval of all nodes, for starts to come.
	policy            func(*metadata.Topic) replica.Policy
	retentionInterval time.Duration
	retentionWait     time.Duration
	lookInterval      time.Duration
	balance           balancer.Balance
	reserve           int64
	scrub             repair.Scrub
	rebalance         balancer.Rebalance
}

// hostNode is a disk, and the host that runs on it, if any.
type hostNode struct {
	cluster *hosts
	id      metadata.NodeID
	fs      *crashfs.FS
	logs    *testutil.LogBuffer
	host    *Host
	address string // where it starts; hostAddress if empty
}

func hostAddress(id metadata.NodeID) string { return fmt.Sprintf("broker%d:1", id) }

func newHosts(t *testing.T, count int) *hosts {
	t.Helper()
	return newHostsOf(t, count, testutil.QuickTimings, balancer.Balance{})
}

// newHostsWith is newHosts with other clocks of raft.
func newHostsWith(t *testing.T, count int, timings raftutil.Timings) *hosts {
	t.Helper()
	return newHostsOf(t, count, timings, balancer.Balance{})
}

func newHostsOf(t *testing.T, count int, timings raftutil.Timings, balance balancer.Balance) *hosts {
	t.Helper()
	c := &hosts{T: t, network: transporttest.New(), timings: timings, balance: balance}
	for id := metadata.NodeID(1); id <= metadata.NodeID(count); id++ {
		c.nodes = append(c.nodes, &hostNode{cluster: c, id: id, fs: crashfs.New(int64(id)), logs: &testutil.LogBuffer{}})
	}
	for _, n := range c.nodes {
		n.start()
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			n.stop()
			if t.Failed() {
				t.Logf("log of node %d:\n%s", n.id, n.logs.String())
			}
		}
	})
	c.ready()
	return c
}

func (n *hostNode) start() {
	n.cluster.Helper()
	testutil.Must(n.cluster, n.tryStart())
}

// tryStart starts the node with a changed configuration.
func (n *hostNode) tryStart(changes ...func(*Config)) error {
	t := n.cluster
	t.Helper()
	var list []string
	for _, peer := range t.nodes {
		list = append(list, hostAddress(peer.id))
	}
	if len(list) == 1 {
		list = nil
	}
	address := cmp.Or(n.address, hostAddress(n.id))
	listener, err := t.network.Listen(address)
	testutil.Must(t, err)
	config := Config{
		FS: n.fs.Mount(), DataDir: "/data", Node: n.id, Listener: listener, Dial: t.network.Dialer(transporttest.Host(address)),
		RPCAddress: address, KafkaAddress: fmt.Sprintf("broker%d:9092", n.id), Join: list,
		MetaStores: func(fsys vfs.FS, dir string) (datadir.MetaStores, error) { return metamodel.Open(fsys, dir) },
		Timings:    t.timings, Balance: t.balance, Rebalance: t.rebalance, Scrub: t.scrub, DiskReserve: t.reserve,
		RetentionInterval: t.retentionInterval, RetentionWait: t.retentionWait,
		LookInterval: t.lookInterval,
		Logger:       slog.New(slog.NewTextHandler(n.logs, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Fatal:        func(err error) { t.Logf("node %d: fatal: %v", n.id, err) },
	}
	if policy := t.policy; policy != nil {
		config.Policy = func(_ *metadata.View, topic *metadata.Topic) replica.Policy { return policy(topic) }
	}
	for _, change := range changes {
		change(&config)
	}
	n.host, err = Open(t.Context(), config)
	return err
}

// stop ends the node without saying goodbye.
func (n *hostNode) stop() {
	if n.host != nil {
		_ = n.host.Close() // a disk that crashed fails it
		n.host = nil
	}
}

// ready waits until every running node can serve.
func (c *hosts) ready() {
	c.Helper()
	for _, n := range c.nodes {
		if n.host == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(c.Context(), testutil.Timeout)
		err := n.host.WaitReady(ctx)
		cancel()
		if err != nil {
			c.Fatalf("node %d is not ready: %v (%s)", n.id, err, n.host.Meta.Waiting())
		}
	}
}

// create makes a topic with a replica on every node.
func (c *hosts) create(name string, partitions int) *metadata.Topic {
	c.Helper()
	host := c.running().host
	cmd := &metadata.CreateTopic{Name: name, ID: segment.NewTopicID(), Internal: strings.HasPrefix(name, "__")}
	for p := range partitions {
		var replicas []metadata.Replica
		for i := range c.nodes {
			broker, ok := host.Meta.View().Broker(c.nodes[(p+i)%len(c.nodes)].id)
			if !ok {
				c.Fatalf("broker %d is not registered", c.nodes[(p+i)%len(c.nodes)].id)
			}
			replicas = append(replicas, metadata.Replica{Node: broker.Node, Incarnation: uint64(datadir.NewIncarnation()), NodeIncarnation: broker.Incarnation})
		}
		cmd.Partitions = append(cmd.Partitions, metadata.Partition{Replicas: replicas})
	}
	ctx, cancel := context.WithTimeout(c.Context(), testutil.Timeout)
	defer cancel()
	_, _, err := host.Meta.Change(ctx, cmd)
	testutil.Must(c, err)
	topic, ok := host.Meta.View().TopicNamed(name)
	if !ok {
		c.Fatalf("topic %s is not there after its creation", name)
	}
	return topic
}

func (c *hosts) remove(topic *metadata.Topic) {
	c.Helper()
	host := c.running().host
	ctx, cancel := context.WithTimeout(c.Context(), testutil.Timeout)
	defer cancel()
	_, _, err := host.Meta.Change(ctx, &metadata.DeleteTopic{ID: topic.ID, LastTerm: uint64(host.Leaders.LastTerm(topic.ID, 0))})
	testutil.Must(c, err)
}

// running is the first node that runs.
func (c *hosts) running() *hostNode {
	for _, n := range c.nodes {
		if n.host != nil {
			return n
		}
	}
	c.Fatal("no node runs")
	return nil
}

// leader waits for a ready leader of a partition and returns its replica.
func (c *hosts) leader(topic *metadata.Topic, p int32) *replica.Replica {
	c.Helper()
	var found *replica.Replica
	testutil.Eventually(c.T, "a leader of "+topic.Name, func() bool {
		for _, n := range c.nodes {
			if n.host == nil {
				continue
			}
			if here, ok := n.host.Partition(topic.ID, p); ok && here.Leadership().Ready {
				found = here
				return true
			}
		}
		return false
	})
	return found
}

// produce appends one value and waits until it is acknowledged.
func (c *hosts) produce(topic *metadata.Topic, p int32, v uint64) segment.Offset {
	c.Helper()
	var base segment.Offset
	testutil.Eventually(c.T, "an acknowledgement", func() bool {
		ctx, cancel := context.WithTimeout(c.Context(), testutil.Timeout)
		defer cancel()
		result, err := testutil.Await(ctx, c.leader(topic, p).Propose(ctx, testutil.Batch(-1, -1, -1, v), replica.Guard{}))
		base = result.Base
		return err == nil
	})
	return base
}

// failedWith waits until a node says why its replica is out of its group.
func (n *hostNode) failedWith(topic *metadata.Topic, p int32, want error) {
	n.cluster.Helper()
	testutil.Eventually(n.cluster.T, "a replica to be out of its group", func() bool {
		return errors.Is(n.host.ReplicaFailed(topic.ID, p), want)
	})
}

// hasReplica waits until a node runs its replica.
func (n *hostNode) hasReplica(topic *metadata.Topic, p int32) {
	n.cluster.Helper()
	testutil.Eventually(n.cluster.T, "a replica to run", func() bool {
		_, ok := n.host.Partition(topic.ID, p)
		return ok
	})
}

func (n *hostNode) folder(topic *metadata.Topic, p int32) string {
	return filepath.Join("/data/topics", topic.Name, fmt.Sprintf("%d-%s", p, topic.ID))
}

// preferredLead requires that preferred replicas lead a topic. An election in which a
// connection broke may have gone to another, so other new topics may show it instead.
func (c *hosts) preferredLead(topic *metadata.Topic) {
	c.Helper()
	for range 2 {
		if len(c.astray(topic)) == 0 {
			return
		}
		topic = c.create(topic.Name+"-again", len(topic.Partitions))
	}
	if led := c.astray(topic); len(led) > 0 {
		c.Fatalf("preferred replicas do not win the first election: %s", led)
	}
}

// astray waits for the leaders of a topic and tells those that are not preferred.
func (c *hosts) astray(topic *metadata.Topic) (led []string) {
	c.Helper()
	for p, partition := range topic.Partitions {
		preferred := partition.Replicas[0]
		if got, want := c.leader(topic, int32(p)).ServerID(), transport.ServerID(preferred.Node, preferred.Incarnation); got != want {
			led = append(led, fmt.Sprintf("partition %d is led by %s, preferred is %s", p, got, want))
		}
	}
	return led
}

func TestTopicIsServedByAllItsReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.create("orders", 3)
		for p := range int32(3) {
			c.produce(topic, p, uint64(p))
		}
		c.preferredLead(topic)
		for _, n := range c.nodes {
			testutil.Eventually(t, "gossip of all leaders", func() bool {
				for p := range int32(3) {
					info, ok := n.host.Leaders.Leader(topic.ID, p)
					if !ok || len(info.InSync) != 3 {
						return false
					}
				}
				return true
			})
		}
	})
}

func TestWholeClusterRestartKeepsEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.create("orders", 1)
		for v := range uint64(20) {
			c.produce(topic, 0, v)
		}
		for range 3 {
			for _, n := range c.nodes {
				n.fs.Crash(crashfs.CrashOptions{})
			}
			for _, n := range c.nodes {
				n.stop()
			}
			for _, n := range c.nodes {
				n.start()
			}
			c.ready()
			c.equal(topic, 0, 20, 1, 2, 3)
		}
	})
}

func TestUnknownFolderIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		n := c.nodes[0]
		n.stop()
		stranger := "/data/topics/orders/7-" + segment.NewTopicID().String()
		testutil.Must(t, n.fs.MkdirAll(stranger))
		testutil.Must(t, vfs.WriteFile(n.fs, stranger+"/manifest", []byte("somebody's data")))
		testutil.Must(t, n.fs.MkdirAll("/data/topics/orders/8-"+segment.NewTopicID().String()))
		n.start()
		c.ready()
		kept, err := n.fs.List("/data/quarantine")
		testutil.Must(t, err)
		if len(kept) != 2 || !strings.HasPrefix(kept[0], "orders-7-") || !strings.HasPrefix(kept[1], "orders-8-") {
			t.Errorf("quarantine holds %v, want the unknown folders", kept)
		}
		testutil.Eventually(t, "a word of what was set aside", func() bool { return n.logs.Has("set aside") }) // it may be ready before
		if n.logs.Count("set aside") != 1 || !n.logs.Has("folders=2") || !n.logs.Has("in=/data/quarantine") {
			t.Error("what is set aside is not said in one line")
		}
		c.produce(topic, 0, 2)
	})
}

// TestHalfMadeReplicaIsMadeAnew: the power goes between the replica's folder and
// the metadata index that says it exists.
func TestHalfMadeReplicaIsMadeAnew(t *testing.T) {
	for _, step := range []string{"votes.log", "node.json", "manifest", "checkpoint"} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 3)
				n := c.nodes[2]
				var cut atomic.Bool
				n.fs.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: step, Do: func() {
					n.fs.Crash(crashfs.CrashOptions{})
					cut.Store(true)
				}})
				topic := c.create("orders", 1)
				c.produce(topic, 0, 1)
				testutil.Eventually(t, "the power cut", cut.Load)
				n.stop()
				n.start()
				c.ready()
				if err := n.host.ReplicaFailed(topic.ID, 0); err != nil {
					t.Errorf("after a crash at %s the replica is out of its group: %v", step, err)
				}
			})
		})
	}
}

// TestCrashWhileManyAreMade: replicas of a topic become durable together, so a crash
// before that leaves anything of any of them.
func TestCrashWhileManyAreMade(t *testing.T) {
	const partitions = replicastore.MinBatch
	for name, at := range map[string]crashfs.Fault{
		"some are written":     {Op: crashfs.OpRename, PathContains: "manifest", Nth: partitions / 2},
		"all are written":      {Op: crashfs.OpSync, PathContains: "/data/topics"},
		"the volume is synced": {Op: crashfs.OpSync, PathContains: "/data/topics", Nth: 2},
		"the votes name some":  {Op: crashfs.OpSync, PathContains: "votes.log", Nth: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHosts(t, 3)
				n, cut := c.nodes[2], make(chan struct{})
				at.Do = func() {
					n.fs.Crash(crashfs.CrashOptions{})
					close(cut)
				}
				n.fs.Inject(at)
				topic := c.create("orders", partitions)
				select {
				case <-cut:
				case <-time.After(testutil.Timeout):
					t.Fatal("it did not come so far")
				}
				n.stop()
				n.start()
				c.ready()
				for p := range int32(partitions) {
					c.produce(topic, p, 1)
					if err := n.host.ReplicaFailed(topic.ID, p); err != nil {
						t.Errorf("partition %d is out of its group: %v", p, err)
					}
				}
				if names, err := n.fs.List("/data/quarantine"); err == nil && len(names) > 0 {
					t.Errorf("quarantine holds %v, of which nobody relied on anything", names)
				}
			})
		})
	}
}

func TestDeletedTopicLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.create("orders", 2)
		c.produce(topic, 0, 1)
		away := c.nodes[2]
		away.stop()
		c.remove(topic)
		again := c.create("orders", 1)
		if again.StartTerm <= uint64(topic.StartTerm) {
			t.Errorf("the new topic starts at term %d, the old one began at %d", again.StartTerm, topic.StartTerm)
		}
		c.produce(again, 0, 2)
		away.start()
		c.ready()
		for _, n := range c.nodes {
			testutil.Eventually(t, "the old folders to go", func() bool {
				_, err := n.fs.Stat(n.folder(topic, 0))
				return err != nil
			})
		}
		testutil.Eventually(t, "the delete record to go", func() bool {
			_, there := c.nodes[0].host.Meta.View().Deletion(topic.ID)
			return !there
		})
		if got := testutil.Values(t, c.leader(again, 0).Log()); len(got) != 1 || got[0] != 2 {
			t.Errorf("the new topic holds %v, want value 2 alone", got)
		}
	})
}

// TestNoCleanStopAfterAFailure: a graceful stop that is faster than the end of the
// process, after a sync of the metadata store failed. Taken for clean, the next start
// would believe what it finds in the page cache.
func TestNoCleanStopAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		c.ready()
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/metadata"})
		ctx, cancel := context.WithCancel(t.Context())
		changed := make(chan struct{})
		go func() {
			defer close(changed)
			_, _, _ = n.host.Meta.Change(ctx, &metadata.AllocateProducerIDs{Node: 1, Count: 10})
		}()
		testutil.Eventually(t, "the failure to be told", func() bool { return n.host.Failed() })
		cancel()
		<-changed
		_ = n.host.Shutdown(t.Context())
		n.host = nil
		node, err := datadir.OpenInBoot(n.fs.Mount(), "/data", 1, "boot")
		testutil.Must(t, err)
		if node.CleanStop() {
			t.Error("the stop counts as clean")
		}
		testutil.Must(t, node.Close())
	})
}

// TestCleanStopMarkComesLast: what is written behind the mark and lost in a power cut,
// or fails there, would be taken for what a graceful stop had on the disk.
func TestCleanStopMarkComesLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		for _, n := range c.nodes {
			n.hasReplica(topic, 0)
		}
		var leader *hostNode
		testutil.Eventually(t, "a leader of the metadata group", func() bool {
			for _, n := range c.nodes {
				if id, ok := n.host.Meta.Leader(); ok {
					leader = c.nodes[id-1]
				}
			}
			return leader != nil
		})
		c.ready()
		trace := leader.fs.Trace() // the one that writes most: it hands the group's leadership over
		testutil.Must(t, leader.host.Shutdown(t.Context()))
		leader.host = nil
		var after []string // what became durable behind the last writing of node.json
		marked := false
		for _, e := range trace.Stop() {
			switch node := strings.Contains(e.Path, "node.json") || e.Path == "/data"; {
			case e.Op == crashfs.OpRename && node:
				marked, after = true, nil
			case !node && (e.Op == crashfs.OpWrite || e.Op == crashfs.OpSync || e.Op == crashfs.OpSyncDir || e.Op == crashfs.OpRename):
				after = append(after, fmt.Sprint(e.Op, " ", e.Path))
			}
		}
		if !marked || len(after) > 0 {
			t.Errorf("mark written: %v, and behind it: %q", marked, after)
		}
	})
}

func modelStores(fsys vfs.FS, dir string) (datadir.MetaStores, error) {
	return metamodel.Open(fsys, dir)
}
