// Package devcluster is the cluster of the command millrace dev: brokers in this process, a data
// directory that is removed afterwards unless it is to be kept, and sample topics with traffic.
package devcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"

	"github.com/millrace/millrace/server"
)

// DefaultNodes and MaxNodes are numbers of brokers.
const DefaultNodes, MaxNodes = 3, 9

// Config says what [Start] starts.
type Config struct {
	// Nodes is the number of brokers; 0: as many as Dir has, or DefaultNodes.
	Nodes int
	// Port is the Kafka port of the first broker, up to [MaxPort]; 0: free ports for all.
	Port int
	// Dir is the directory in which the data is kept; empty: a temporary one.
	Dir string
	// Samples adds the sample topics, their traffic and their consumer groups.
	Samples bool
	// Settings are broker configurations, over those of defaultSettings.
	Settings map[string]string
	// Version is the program's.
	Version string
	// Logger takes the log of the brokers and the samples. It is needed.
	Logger *slog.Logger
}

// defaultSettings differ from a broker's own where those serve only a cluster in production.
func defaultSettings() map[string]string {
	return map[string]string{
		"group.initial.rebalance.delay.ms": "0",
		"millrace.disk.reserve":            "67108864", // 5 GiB is more than many a laptop or tmpfs has free
	}
}

// Node is the id and the addresses of a broker.
type Node struct {
	ID               int
	Kafka, HTTP, RPC string
}

// Cluster is a running cluster.
type Cluster struct {
	dir     *dataDir
	nodes   []Node
	brokers []*server.Broker
	samples *samples // nil without
	failed  chan error
}

// Start returns when the brokers serve and the sample topics have records. ctx bounds Start alone.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	dir, err := openDataDir(config.Dir, config.Nodes)
	if err != nil {
		return nil, err
	}
	c := &Cluster{dir: dir, failed: make(chan error, dir.nodes)}
	if err := c.start(ctx, config); err != nil {
		c.end((*server.Broker).Kill)
		return nil, errors.Join(err, dir.abandon())
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context, config Config) (err error) {
	bound := listeners{}
	defer bound.close()
	if c.nodes, err = bound.bindAll(portsFrom(config.Port, c.dir.nodes)); err != nil {
		return err
	}
	var join, addrs []string
	for _, n := range c.nodes {
		if addrs = append(addrs, n.Kafka); len(c.nodes) > 1 {
			join = append(join, n.RPC)
		}
	}
	settings := defaultSettings()
	maps.Copy(settings, config.Settings)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, n := range c.nodes {
		broker, err := server.Open(ctx, server.Config{
			DataDir: c.dir.of(n.ID), NodeID: int32(n.ID), KafkaAddr: n.Kafka, HTTPAddr: n.HTTP, RPCAddr: n.RPC,
			Join: join, Listen: bound.take, Settings: settings, Version: config.Version, Logger: config.Logger,
			FinalizeUpgrades: true,
			OnFatal: func(err error) {
				c.failed <- fmt.Errorf("broker %d has stopped: %w", n.ID, err)
				cancel() // the others may be waiting for this one
			},
		})
		if err != nil {
			return c.failure(fmt.Errorf("start broker %d: %w", n.ID, err))
		}
		c.brokers = append(c.brokers, broker)
	}
	for _, broker := range c.brokers {
		if err := broker.WaitReady(ctx); err != nil {
			return c.failure(err)
		}
	}
	if config.Samples {
		if c.samples, err = startSamples(ctx, addrs, config.Logger); err != nil {
			return c.failure(fmt.Errorf("create the samples: %w", err))
		}
	}
	return nil
}

// failure is why a broker has stopped, if one has, and otherwise err.
func (c *Cluster) failure(err error) error {
	select {
	case err = <-c.failed:
	default:
	}
	return err
}

// end ends all brokers at once.
func (c *Cluster) end(how func(*server.Broker) error) error {
	errs := make([]error, len(c.brokers))
	var work sync.WaitGroup
	for i, broker := range c.brokers {
		work.Go(func() {
			if err := how(broker); err != nil {
				errs[i] = fmt.Errorf("stop broker %d: %w", i+1, err)
			}
		})
	}
	work.Wait()
	return errors.Join(errs...)
}

// Nodes are the brokers, by id.
func (c *Cluster) Nodes() []Node { return c.nodes }

// Dir is the directory of the data.
func (c *Cluster) Dir() string { return c.dir.path }

// Failed tells of a broker that has stopped by itself.
func (c *Cluster) Failed() <-chan error { return c.failed }

// Close ends the samples and the brokers, and removes the data unless it is kept.
func (c *Cluster) Close() error {
	if c.samples != nil {
		c.samples.close()
	}
	if c.dir.temporary {
		c.end((*server.Broker).Kill) // what fails here concerns data that is about to go
		return c.dir.close()
	}
	return cmp.Or(c.end((*server.Broker).Close), c.dir.close())
}
