// Package inprocess runs the brokers of package millracetest in one process, on the loopback
// interface. It kills and restarts them, and cuts the network between them.
package inprocess

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"

	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server"
	"github.com/millrace/millrace/server/security"
)

// Config says what [Listen] prepares.
type Config struct {
	// Dir gets a data directory for each broker: n1, n2 and so on.
	Dir string
	// Nodes is the number of brokers; the first has the id 1.
	Nodes int
	// Settings and Logger are those of every broker; see [server.Config].
	Settings map[string]string
	Logger   *slog.Logger
	// Security, unless empty, has the certificates and the first superuser of every broker.
	Security security.Dir
}

// Cluster is brokers, running or not. Its methods, and those of its nodes, may be called
// concurrently.
type Cluster struct {
	config  Config
	nodes   []*Node
	join    []string
	network network
}

// Node is one broker, whether it runs or not.
type Node struct {
	// ID is the broker's id.
	ID int
	// Kafka and RPC are its addresses, which a restart keeps.
	Kafka, RPC string

	cluster *Cluster

	mu     sync.Mutex
	broker *server.Broker          // nil while it is down
	bound  map[string]net.Listener // until the first start, by address
}

// Listen binds the ports of all brokers, so that each knows where the others will be and nobody
// can take them. It starts none.
func Listen(config Config) (*Cluster, error) {
	c := &Cluster{config: config}
	for i := range config.Nodes {
		n := &Node{ID: i + 1, cluster: c, bound: map[string]net.Listener{}}
		c.nodes = append(c.nodes, n)
		var err error
		if n.Kafka, err = n.bind(); err == nil {
			n.RPC, err = n.bind()
		}
		if err != nil {
			return nil, errors.Join(err, c.KillAll())
		}
		if config.Nodes > 1 {
			c.join = append(c.join, n.RPC)
		}
	}
	return c, nil
}

// Nodes are all brokers, by id.
func (c *Cluster) Nodes() []*Node { return c.nodes }

// KafkaAddrs are the addresses for clients, by id.
func (c *Cluster) KafkaAddrs() []string {
	addrs := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		addrs[i] = n.Kafka
	}
	return addrs
}

// StartAll starts the brokers that are down and returns when all can serve, or with the first
// error.
func (c *Cluster) StartAll(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first error
	var once sync.Once
	c.each(func(n *Node) error {
		err := n.Start(ctx)
		if err == nil {
			err = n.WaitReady(ctx)
		}
		if err != nil {
			once.Do(func() { first = err })
			cancel() // the others would wait for this one
		}
		return nil
	})
	return first
}

// KillAll ends all brokers as a crash would, and gives all ports back.
func (c *Cluster) KillAll() error { return c.each((*Node).Kill) }

// each calls f for all nodes at once.
func (c *Cluster) each(f func(*Node) error) error {
	errs := make([]error, len(c.nodes))
	var work sync.WaitGroup
	for i, n := range c.nodes {
		work.Go(func() { errs[i] = f(n) })
	}
	work.Wait()
	return errors.Join(errs...)
}

// Start starts the broker on its data, unless it runs. It does not wait for readiness.
func (n *Node) Start(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.broker != nil {
		return nil
	}
	c := n.cluster
	config := server.Config{
		DataDir: filepath.Join(c.config.Dir, fmt.Sprintf("n%d", n.ID)), NodeID: int32(n.ID),
		KafkaAddr: n.Kafka, RPCAddr: n.RPC, HTTPAddr: "none", Join: c.join, Dial: n.dial,
		Settings: c.config.Settings, Logger: c.config.Logger, FS: unsyncedFS{vfs.OS()},
	}
	if dir := c.config.Security; dir != "" {
		config.CertsDir, config.BootstrapUserFile = dir.Node(config.NodeID), dir.BootstrapUserFile(config.NodeID)
	}
	var err error
	if n.broker, err = n.openLocked(ctx, config); err != nil {
		return fmt.Errorf("start broker %d: %w", n.ID, err)
	}
	return nil
}

func (n *Node) current() *server.Broker {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.broker
}

// Runs reports whether the broker was started and not ended.
func (n *Node) Runs() bool { return n.current() != nil }

// WaitReady is [server.Broker.WaitReady].
func (n *Node) WaitReady(ctx context.Context) error {
	broker := n.current()
	if broker == nil {
		return fmt.Errorf("broker %d is down", n.ID)
	}
	return broker.WaitReady(ctx)
}

// Kill ends the broker as a crash would, if it runs.
func (n *Node) Kill() error { return n.end("kill", (*server.Broker).Kill) }

// Stop ends the broker gracefully, if it runs.
func (n *Node) Stop() error { return n.end("stop", (*server.Broker).Close) }

func (n *Node) end(verb string, how func(*server.Broker) error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.bound {
		l.Close()
	}
	clear(n.bound)
	broker := n.broker
	if broker == nil {
		return nil
	}
	n.broker = nil
	if err := how(broker); err != nil {
		return fmt.Errorf("%s broker %d: %w", verb, n.ID, err)
	}
	return nil
}
