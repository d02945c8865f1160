// Package apitest is the test fixture of package api and the packages below it. A [Node] is a broker
// without handlers on top of a fake [Cluster]; the test adds the handlers.
//
//	n := apitest.NewNode(t, apitest.Options{Brokers: 3})
//	n.Listen(t, config) // config has a network.Handler built from n's fields
//	n.Topic(t, "t", 1, nil)
//	response := n.Call(t, apitest.ProduceRequest("t", 0, apitest.Batch(1)))
//
// A test in a synctest bubble calls [Node.ListenOnPipes] instead. Only tests may import this package.
package apitest

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
)

// Options describes a Node.
type Options struct {
	// Cluster is the Node's fake. If it is nil, NewNode makes one with that many Brokers.
	Cluster *Cluster
	Brokers int
	// Wrapper, unless nil, is a wrapper of Cluster that the Router and the Configs use instead.
	Wrapper routing.Cluster
	// Settings is the static broker configuration.
	Settings map[string]string
	// Memory is the value of --memory, in bytes.
	Memory int64
	// Advertised is the value of --advertise.
	Advertised string
	// Listeners are the names of the broker's listeners, all plaintext. Default: PLAINTEXT.
	Listeners []string
}

func (o Options) routes() (all []routing.Listener) {
	if o.Listeners == nil {
		o.Listeners = []string{routing.Plaintext}
	}
	for _, name := range o.Listeners {
		all = append(all, routing.Listener{Name: name, Protocol: routing.Plaintext, Address: func(local string) string { return cmp.Or(o.Advertised, local) }})
	}
	return all
}

// Node holds the dependencies of a broker's handlers. It stops when its test ends, and fails the
// test if request memory was not released.
type Node struct {
	Cluster *Cluster
	Router  *routing.Router
	Configs *configs.Live
	Memory  *admission.Memory
	Logger  *slog.Logger // see Log

	// Stop ends Stopping. Drain ends both contexts.
	Stopping, Draining context.Context
	Stop, Drain        context.CancelFunc

	// Listener is set by Listen and ListenOnPipes, Addr only by Listen.
	Listener *network.Listener
	Addr     string

	static metadata.Switches // of the settings
	pipes  *pipeSocket
	opened []vfs.File // closed once no connection uses them

	mu       sync.Mutex
	lines    strings.Builder    // guarded by mu
	sessions []*network.Session // guarded by mu
}

// NewNode returns broker 1 of a fake cluster.
func NewNode(t testing.TB, o Options) *Node {
	t.Helper()
	static, err := configs.NewBroker(o.Settings)
	Must(t, err)
	static = static.WithMemory(o.Memory)
	n := &Node{Cluster: o.Cluster, static: static.StaticSwitches(), Memory: admission.New(static.RequestMemory, network.MaxOpenSegments(1024))}
	if n.Cluster == nil {
		n.Cluster = NewCluster(t, o.Brokers)
	}
	cluster := cmp.Or[routing.Cluster](o.Wrapper, n.Cluster)
	n.Logger = slog.New(slog.NewTextHandler(logWriter{n}, nil))
	static.LogIneffective(n.Logger)
	n.Draining, n.Drain = context.WithCancel(t.Context())
	n.Stopping, n.Stop = context.WithCancel(n.Draining)
	n.Router = routing.New(n.Stopping, cluster, o.routes(), n.Logger)
	n.Configs = configs.NewLive(cluster.Node(), static, cluster.View)
	var wg sync.WaitGroup
	wg.Go(func() { n.Router.Run(t.Context()) })
	t.Cleanup(func() {
		wg.Wait()
		for _, f := range n.opened {
			f.Close()
		}
		if used := n.Memory.InUse(); used != 0 {
			t.Errorf("%d bytes of request memory were never released", used)
		}
	})
	return n
}

// Listen accepts clients on a free loopback port.
func (n *Node) Listen(t testing.TB, config network.Config) {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	n.Addr = socket.Addr().String()
	n.start(t, socket, config, 5*time.Second)
}

// ListenOnPipes accepts the clients of Dial and DialFrom. files is the limit on open files, or 0.
func (n *Node) ListenOnPipes(t testing.TB, config network.Config, files int64) {
	t.Helper()
	n.pipes = &pipeSocket{make(chan net.Conn, 10), make(chan struct{})}
	config.Handler, config.FileLimit = sessionRecorder{config.Handler, n}, func() int64 { return files }
	n.start(t, n.pipes, config, 0)
}

func (n *Node) start(t testing.TB, socket net.Listener, config network.Config, grace time.Duration) {
	n.Listener = network.NewListener(socket, config)
	Must(t, n.Listener.Start())
	t.Cleanup(func() { n.Listener.Drain(grace) })
}

// Dial connects through a pipe from the loopback address.
func (n *Node) Dial() *Client { return n.DialFrom("127.0.0.1") }

// DialFrom connects through a pipe that appears to come from host.
func (n *Node) DialFrom(host string) *Client {
	ours, theirs := net.Pipe()
	n.pipes.arrivals <- pipeFrom{theirs, host}
	synctest.Wait()
	return &Client{Conn: ours}
}

// Call sends one request on a new connection and returns the response.
func (n *Node) Call(t testing.TB, req kmsg.Request) kmsg.Response {
	t.Helper()
	var c *Client
	if n.pipes != nil {
		c = n.Dial()
	} else {
		c = Dial(t, n.Addr)
	}
	defer c.Close()
	return c.Request(t, req)
}

// ProduceOne sends a request with one batch and returns its part of the response.
func (n *Node) ProduceOne(t testing.TB, req *kmsg.ProduceRequest) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	return n.Call(t, req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

// Topic creates a topic with replicas on the given brokers, the first leading; by default on this one.
func (n *Node) Topic(t testing.TB, name string, partitions int, configs map[string]string, nodes ...metadata.NodeID) *metadata.Topic {
	t.Helper()
	Must(t, n.Configs.Broker().CheckNewTopic(configs))
	if len(nodes) == 0 {
		nodes = []metadata.NodeID{1}
	}
	return n.Cluster.createTopic(name, partitions, configs, nodes...)
}

// Switches returns the stricter of the security switches in the metadata and in the settings.
func (n *Node) Switches() metadata.Switches {
	return n.Cluster.View().Switches().Stricter(n.static)
}

// Caller returns the Caller of a connection, with an authorizer of its own.
func (n *Node) Caller(s *network.Session) *access.Caller {
	mode := func() metadata.AuthorizerMode { return n.Switches().Authorizer }
	return access.NewCaller(acl.New(acl.Config{View: n.Cluster.View, Mode: mode, Logger: n.Logger}), s, nil)
}

// Log returns what was logged so far.
func (n *Node) Log() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lines.String()
}

// Logged waits until the synctest bubble is idle, and counts a text in the log.
func (n *Node) Logged(text string) int {
	synctest.Wait()
	return strings.Count(n.Log(), text)
}

// Sessions returns the connections that were accepted from pipes.
func (n *Node) Sessions() []*network.Session {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.sessions)
}

type logWriter struct{ node *Node }

func (w logWriter) Write(line []byte) (int, error) {
	w.node.mu.Lock()
	defer w.node.mu.Unlock()
	return w.node.lines.Write(line)
}

type sessionRecorder struct {
	network.Handler
	node *Node
}

func (r sessionRecorder) Connect(s *network.Session) network.SessionHandler {
	r.node.mu.Lock()
	defer r.node.mu.Unlock()
	r.node.sessions = append(r.node.sessions, s)
	return r.Handler.Connect(s)
}

// pipeSocket is a net.Listener for synctest bubbles.
type pipeSocket struct {
	arrivals chan net.Conn
	closed   chan struct{}
}

func (s *pipeSocket) Addr() net.Addr { return nil }
func (s *pipeSocket) Close() error   { close(s.closed); return nil }

func (s *pipeSocket) Accept() (net.Conn, error) {
	select {
	case c := <-s.arrivals:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// pipeFrom is a pipe with the address of a client.
type pipeFrom struct {
	net.Conn
	host string
}

func (p pipeFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(p.host), Port: 1} }
