// Package inprocess runs brokers in one process, on the loopback interface, for millrace dev,
// package millracetest and other tests. It kills and restarts them, and cuts the network between
// them.
//
// The defaults suit a test. A caller that needs something else alters the brokers' configuration:
//
//	cluster, err := inprocess.Listen(inprocess.Config{Dir: dir, Nodes: 3, OnConfig: func(c *server.Config) {
//		c.Rack = fmt.Sprint("rack-", c.NodeID)
//	}})
//	...
//	defer cluster.Close()
//	err = cluster.StartAll(ctx)
package inprocess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/unsynced"
	"github.com/millrace/millrace/server"
)

// Config says what [Listen] prepares.
type Config struct {
	// Dir gets a data directory for each broker: see [DataDir].
	Dir string
	// Nodes is the number of brokers; the first has the id 1.
	Nodes int
	// Ports has an entry for each broker, or is nil for free ports that a broker will most likely
	// get back when it restarts.
	Ports []Ports
	// HTTP makes the brokers serve HTTP.
	HTTP bool
	// Durable makes the brokers sync their files, for data that must outlive a crash of the machine.
	Durable bool
	// Archive gives the brokers [ArchiveDir], unless their settings turn tiered storage off.
	Archive bool
	// OnConfig, unless nil, may alter a broker's configuration before each of its starts. Brokers
	// that start together call it concurrently.
	OnConfig func(*server.Config)
}

// DataDir is the data directory of a broker within Config.Dir. Data that millrace dev has kept is
// found by this name.
func DataDir(dir string, id int) string { return filepath.Join(dir, fmt.Sprintf("n%d", id)) }

// ArchiveDir is the archive within Config.Dir.
func ArchiveDir(dir string) string { return filepath.Join(dir, "archive") }

// Cluster is brokers, running or not. Its methods, and those of its nodes, may be called
// concurrently.
type Cluster struct {
	config  Config
	nodes   []*Node
	join    []string
	network network

	reservations []io.Closer // of random ports, until Close
}

// Node is one broker, whether it runs or not.
type Node struct {
	// ID is the broker's id.
	ID int
	// Kafka, HTTP and RPC are its addresses, which a restart keeps. HTTP needs Config.HTTP.
	Kafka, HTTP, RPC string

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
		c.nodes = append(c.nodes, &Node{ID: i + 1, cluster: c, bound: map[string]net.Listener{}})
	}
	if err := c.bindAll(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	if config.Nodes > 1 {
		for _, n := range c.nodes {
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

// Close is KillAll for brokers that will not start again: other clusters may then get their ports.
func (c *Cluster) Close() error {
	err := c.KillAll()
	for _, reservation := range c.reservations {
		reservation.Close()
	}
	return err
}

// KillAll ends all brokers as a crash would, and closes their listeners.
func (c *Cluster) KillAll() error { return c.each((*Node).Kill) }

// StopAll ends all brokers gracefully, and closes their listeners.
func (c *Cluster) StopAll() error { return c.each((*Node).Stop) }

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
		DataDir: DataDir(c.config.Dir, n.ID), NodeID: int32(n.ID),
		KafkaAddr: n.Kafka, RPCAddr: n.RPC, HTTPAddr: cmp.Or(n.HTTP, "none"), Join: c.join, Dial: n.dial,
		Alone: true, // it is no broker of a real cluster, whoever had its port before
	}
	if !c.config.Durable {
		hook.Of(&config).FS = unsynced.OS()
	}
	// With a Listen function clients wait for a starting broker, so that a test need not. One that a
	// partition may keep from starting refuses them instead, and they turn to the other brokers.
	if !slices.ContainsFunc(c.nodes, func(other *Node) bool { return !c.Reaches(n.ID, other.ID) }) {
		config.Listen = n.listenLocked
	}
	if c.config.OnConfig != nil {
		c.config.OnConfig(&config)
	}
	if c.config.Archive && !strings.EqualFold(config.Settings[configs.HasArchiveKey], "false") {
		config.Archive, _ = filepath.Abs(ArchiveDir(c.config.Dir)) // the data directory fails alike
	}
	var err error
	if n.broker, err = open(ctx, config); err != nil {
		return fmt.Errorf("start broker %d: %w", n.ID, err)
	}
	return nil
}

// Broker is the running broker, or nil while it is down.
func (n *Node) Broker() *server.Broker {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.broker
}

// Runs reports whether the broker was started and not ended.
func (n *Node) Runs() bool { return n.Broker() != nil }

// WaitReady is [server.Broker.WaitReady].
func (n *Node) WaitReady(ctx context.Context) error {
	broker := n.Broker()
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
