// Package millracetest starts real Millrace brokers inside a test process: the
// same constructor as the binary's, on temporary folders and free ports, nothing
// to install. They do not sync records, which only a crash of the machine could tell.
//
//	func TestOrders(t *testing.T) {
//		cluster := millracetest.Start(t, millracetest.Nodes(3))
//		cluster.CreateTopic("orders", 1)
//		cluster.Send("orders", "tea")
//		cluster.Kill(cluster.Leader("orders", 0)) // as a crash would
//		cluster.Expect("orders", "tea")
//	}
//
// Everything ends with the test. A call that fails, or waits for longer than [Timeout], fails it.
package millracetest

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/inprocess"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/server"
	"github.com/millrace/millrace/server/security"
)

const (
	// readyTimeout bounds how long brokers may take until they are ready.
	readyTimeout = 60 * time.Second
	// defaultTimeout is generous: only a test that fails waits for it.
	defaultTimeout = 30 * time.Second
	// pollInterval is the pause between two looks at something that a helper waits for.
	pollInterval = 10 * time.Millisecond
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
	timeout  time.Duration
	secure   bool
}

// defaultSettings spare a test the waits that serve only a cluster in production.
func defaultSettings() map[string]string {
	return map[string]string{
		"group.initial.rebalance.delay.ms":     "0",
		"group.consumer.heartbeat.interval.ms": "100", "group.consumer.min.heartbeat.interval.ms": "100",
		protocol.BackupKey: "false", "millrace.archive.interval.ms": "1000",
	}
}

// Nodes is how many brokers there are; default 1. Their ids are 1 to n.
func Nodes(n int) Option { return optionFunc(func(o *options) { o.nodes = n }) }

// Setting is a broker configuration, such as num.partitions. All have the defaults of the binary,
// except that group.initial.rebalance.delay.ms is 0, so that a new group starts to read at once,
// and that groups of KIP-848 have a heartbeat interval of 100 ms. The brokers have an archive with
// a round every second, which gets only tiered topics unless millrace.archive.backup is true.
func Setting(key, value string) Option {
	return optionFunc(func(o *options) { o.settings[key] = value })
}

// Logger takes the log of all brokers; default none.
func Logger(l *slog.Logger) Option { return optionFunc(func(o *options) { o.logger = l }) }

// Timeout is how long a call such as [Cluster.Send] or [Cluster.Expect] waits before it fails the
// test; default 30 s.
func Timeout(d time.Duration) Option { return optionFunc(func(o *options) { o.timeout = d }) }

// Cluster is brokers of one test. Its methods may be called from the test's
// goroutine; Addrs from any. A subtest uses [Cluster.For].
type Cluster struct {
	t       testing.TB
	nodes   *inprocess.Cluster
	timeout time.Duration
	login   *login // nil unless it is secure
}

// For returns the same brokers for a subtest: failures are reported to t, and clients end with it.
// Parallel subtests may each have one.
func (c *Cluster) For(t testing.TB) *Cluster {
	return &Cluster{t: t, nodes: c.nodes, timeout: c.timeout, login: c.login}
}

// Start starts brokers and returns when all can serve. They end with the test.
func Start(t testing.TB, opts ...Option) *Cluster {
	t.Helper()
	o := options{nodes: 1, settings: defaultSettings(), timeout: defaultTimeout}
	for _, opt := range opts {
		if opt != nil {
			opt.apply(&o)
		}
	}
	if o.nodes < 1 {
		t.Fatalf("millracetest: %d nodes", o.nodes)
	}
	if o.timeout <= 0 {
		t.Fatalf("millracetest: Timeout(%s) is not more than 0", o.timeout)
	}
	dir := t.TempDir() // its removal is registered first, so it comes last
	c := &Cluster{t: t, timeout: o.timeout}
	files := security.Dir(filepath.Join(dir, "security"))
	if o.secure {
		var err error
		c.login, err = newLogin(files, o.nodes)
		c.check(err)
	}
	nodes, err := inprocess.Listen(inprocess.Config{Dir: dir, Nodes: o.nodes, Archive: true, OnConfig: func(b *server.Config) {
		b.Settings, b.Logger = o.settings, o.logger
		if o.secure {
			b.CertsDir, b.BootstrapUserFile = files.Node(b.NodeID), files.BootstrapUserFile(b.NodeID)
		}
	}})
	c.check(err)
	c.nodes = nodes
	t.Cleanup(func() { nodes.Close() })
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
// wait 50 ms for records instead of 500 ms. In a [Secure] cluster it has TLS, and logs in as
// the superuser unless an option such as [User.Login] names another.
func (c *Cluster) Client(opts ...client.Option) *client.Client {
	c.t.Helper()
	if c.login != nil {
		opts = append([]client.Option{client.WithTLS(c.login.tls)}, opts...)
	}
	cl := c.open(c.Addrs(), opts...)
	c.t.Cleanup(func() { cl.Close() })
	return cl
}

func (c *Cluster) open(addrs []string, opts ...client.Option) *client.Client {
	c.t.Helper()
	opts = append([]client.Option{client.WithKgo(kgo.HeartbeatInterval(heartbeatInterval), kgo.FetchMaxWait(fetchMaxWait))}, opts...)
	if c.login != nil {
		opts = append([]client.Option{c.login.admin.Login()}, opts...)
	}
	cl, err := client.Open(context.Background(), addrs, opts...)
	c.check(err)
	return cl
}

// connect gives a helper its time and a client of its own. A new one knows nothing outdated of a
// cluster that the test has changed since the last call, and so has no pause to sit out. It
// keeps to the majority, since a minority may not know a topic, or hold a request for long.
func (c *Cluster) connect() (_ context.Context, _ *client.Client, done func()) {
	c.t.Helper()
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if !slices.Contains(c.bestAddrs(), address) {
			return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
		}
		if c.login != nil {
			return (&tls.Dialer{Config: c.login.tls}).DialContext(ctx, network, address)
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	cl := c.open(c.bestAddrs(), client.WithClientID("millracetest"), client.WithLogger(slog.New(slog.DiscardHandler)), client.WithKgo(
		kgo.Dialer(dial), kgo.MetadataMinAge(pollInterval), kgo.RequestRetries(int(c.timeout/pollInterval)+1),
		kgo.RetryBackoffFn(func(int) time.Duration { return pollInterval })))
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	return ctx, cl, func() {
		cancel()
		cl.Close()
	}
}

// pause waits before a helper looks again, and reports false if its time is over.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pollInterval):
		return true
	}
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
