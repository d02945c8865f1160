// Package millracetest starts real Millrace brokers inside a test process: the
// same constructor as the binary's, on temporary folders and free ports, nothing
// to install.
//
//	func TestOrders(t *testing.T) {
//		cluster := millracetest.Start(t, millracetest.Nodes(3))
//		c := cluster.Client()
//		...
//		cluster.Kill(2)    // as a crash would
//		cluster.Restart(2) // on the same data
//	}
//
// Everything ends with the test. A failure to start, stop or restart fails it.
package millracetest

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/inprocess"
)

const (
	// readyTimeout bounds how long brokers may take until they are ready.
	readyTimeout = 60 * time.Second
	// heartbeatInterval is how soon the members of a group hear that another has joined or left.
	heartbeatInterval = 100 * time.Millisecond
	// fetchMaxWait is how long a partition that is assigned or moved may wait for the fetch that a
	// client has in flight for other partitions.
	fetchMaxWait = 50 * time.Millisecond
)

// Option changes what [Start] starts.
type Option interface{ apply(*options) }

type optionFunc func(*options)

func (f optionFunc) apply(o *options) { f(o) }

type options struct {
	nodes    int
	settings map[string]string
	logger   *slog.Logger
}

// defaultSettings spare a test the waits that serve only a cluster in production.
func defaultSettings() map[string]string {
	return map[string]string{"group.initial.rebalance.delay.ms": "0"}
}

// Nodes is how many brokers there are; default 1. Their ids are 1 to n.
func Nodes(n int) Option { return optionFunc(func(o *options) { o.nodes = n }) }

// Setting is a broker configuration, such as num.partitions. All have the defaults of the binary,
// except that group.initial.rebalance.delay.ms is 0: a new group starts to read at once.
func Setting(key, value string) Option {
	return optionFunc(func(o *options) { o.settings[key] = value })
}

// Logger takes the log of all brokers; default none.
func Logger(l *slog.Logger) Option { return optionFunc(func(o *options) { o.logger = l }) }

// Cluster is brokers of one test. Its methods may be called from the test's
// goroutine; Addrs from any.
type Cluster struct {
	t     testing.TB
	nodes *inprocess.Cluster
}

// Start starts brokers and returns when all can serve. They end with the test.
func Start(t testing.TB, opts ...Option) *Cluster {
	t.Helper()
	o := options{nodes: 1, settings: defaultSettings()}
	for _, opt := range opts {
		if opt != nil {
			opt.apply(&o)
		}
	}
	if o.nodes < 1 {
		t.Fatalf("millracetest: %d nodes", o.nodes)
	}
	dir := t.TempDir() // its removal is registered first, so it comes last
	nodes, err := inprocess.Listen(inprocess.Config{Dir: dir, Nodes: make([]inprocess.Ports, o.nodes), Settings: o.settings, Logger: o.logger})
	c := &Cluster{t: t, nodes: nodes}
	c.check(err)
	t.Cleanup(func() { nodes.KillAll() })
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	c.check(nodes.StartAll(ctx))
	return c
}

// check fails the test if there is an error.
func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("millracetest: %v", err)
	}
}

// Addrs are the Kafka addresses of all brokers, also of those that are down.
func (c *Cluster) Addrs() []string { return c.nodes.KafkaAddrs() }

// Client opens a client that is closed when the test ends, before the brokers. Unless the options
// say otherwise, its group members notice a rebalance within 100 ms instead of 3 s, and its fetches
// wait 50 ms for records instead of 500 ms.
func (c *Cluster) Client(opts ...client.Option) *client.Client {
	c.t.Helper()
	opts = append([]client.Option{client.WithKgo(kgo.HeartbeatInterval(heartbeatInterval), kgo.FetchMaxWait(fetchMaxWait))}, opts...)
	cl, err := client.Open(context.Background(), c.Addrs(), opts...)
	if err != nil {
		c.t.Fatalf("millracetest: %v", err)
	}
	c.t.Cleanup(func() { cl.Close() })
	return cl
}

// node finds a broker by its id.
func (c *Cluster) node(id int) *inprocess.Node {
	c.t.Helper()
	nodes := c.nodes.Nodes()
	if id < 1 || id > len(nodes) {
		c.t.Fatalf("millracetest: there is no broker %d; ids are 1 to %d", id, len(nodes))
	}
	return nodes[id-1]
}

// Kill stops the broker with this id as a crash of its process would: nothing is
// handed over or finished. Its data stays.
func (c *Cluster) Kill(id int) {
	c.t.Helper()
	if err := c.node(id).Kill(); err != nil {
		c.t.Errorf("millracetest: %v", err)
	}
}

// Stop stops the broker with this id as SIGTERM would: it moves leadership away
// first.
func (c *Cluster) Stop(id int) {
	c.t.Helper()
	if err := c.node(id).Stop(); err != nil {
		c.t.Errorf("millracetest: %v", err)
	}
}

// StartNode starts a broker that is down, on its data, and does not wait.
func (c *Cluster) StartNode(id int) {
	c.t.Helper()
	c.check(c.node(id).Start(context.Background()))
}

// Restart kills the broker with this id, if it runs, starts it again on its data,
// and returns when it can serve. That needs a majority of the brokers; to bring
// one back use [Cluster.StartNode] for each first.
func (c *Cluster) Restart(id int) {
	c.t.Helper()
	c.Kill(id)
	c.StartNode(id)
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	c.check(c.node(id).WaitReady(ctx))
}

// String names the addresses, for messages.
func (c *Cluster) String() string { return strings.Join(c.Addrs(), ",") }
