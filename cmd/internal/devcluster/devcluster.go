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

	"github.com/millrace/millrace/internal/inprocess"
)

const (
	// DefaultNodes and MaxNodes are numbers of brokers.
	DefaultNodes, MaxNodes = 3, 9
	// DefaultPort is the Kafka port of the first broker.
	DefaultPort = 9092

	// portStep is the distance between the ports of one broker and those of the next.
	portStep = 1000
	// httpOffset and rpcOffset lead from a Kafka port to the others: 9092, 9644 and 33145.
	httpOffset, rpcOffset = 9644 - DefaultPort, 33145 - DefaultPort
	lastPort              = 65535
)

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

// Cluster is a running cluster.
type Cluster struct {
	dir     *dataDir
	brokers *inprocess.Cluster
	samples *samples // nil without
	failed  chan error
}

// MaxPort is the highest Config.Port that leaves room for so many brokers.
func MaxPort(nodes int) int { return lastPort - httpOffset - (nodes-1)*portStep }

func portsFrom(first, nodes int) []inprocess.Ports {
	ports := make([]inprocess.Ports, nodes)
	for i := 0; i < nodes && first != 0; i++ {
		kafka := first + i*portStep
		ports[i] = inprocess.Ports{Kafka: kafka, HTTP: kafka + httpOffset}
		if kafka+rpcOffset <= lastPort {
			ports[i].RPC = kafka + rpcOffset
		}
	}
	return ports
}

// FreePort is a Config.Port shortly after the given one whose ports are all free now, or else 0.
func FreePort(after, nodes int) int {
	for port := after + 1; port <= min(after+20, MaxPort(nodes)); port++ {
		if c, err := inprocess.Listen(inprocess.Config{Nodes: portsFrom(port, nodes), HTTP: true}); err == nil {
			c.KillAll()
			return port
		}
	}
	return 0
}

// Start returns when the brokers serve and the sample topics have records. ctx bounds Start alone.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	dir, err := openDataDir(config.Dir, config.Nodes)
	if err != nil {
		return nil, err
	}
	c := &Cluster{dir: dir, failed: make(chan error, dir.nodes)}
	settings := defaultSettings()
	maps.Copy(settings, config.Settings)
	c.brokers, err = inprocess.Listen(inprocess.Config{
		Dir: dir.path, Disposable: dir.temporary, Nodes: portsFrom(config.Port, dir.nodes), HTTP: true, Settings: settings,
		Version: config.Version, Logger: config.Logger, OnFatal: func(err error) { c.failed <- err },
	})
	if err != nil {
		return nil, errors.Join(err, dir.abandon())
	}
	err = c.brokers.StartAll(ctx)
	if err == nil && config.Samples {
		if c.samples, err = startSamples(ctx, c.brokers.KafkaAddrs(), config.Logger); err != nil {
			err = fmt.Errorf("create the samples: %w", err)
		}
	}
	if err != nil {
		c.brokers.KillAll()
		return nil, errors.Join(err, dir.abandon())
	}
	return c, nil
}

// Nodes are the brokers.
func (c *Cluster) Nodes() []*inprocess.Node { return c.brokers.Nodes() }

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
		c.brokers.KillAll() // what fails here concerns data that is about to go
		return c.dir.close()
	}
	return cmp.Or(c.brokers.StopAll(), c.dir.close())
}
