// Strain measures what good clients see of broker processes under strain: the program behind
// make rolling and make slow-clients. Its arguments name campaigns:
//
//	rolling       all three brokers are restarted, again and again (rolling.go)
//	crowds        thousands of clients trickle, stop, or never read (crowds.go, probe.go)
//	descriptors   more connections come than the process may have files (descriptors.go)
//
// Each prints its figures and ends with a line "NAME: ok", or "NAME: FAILED ..." and a
// non-zero exit code; the data of a failed one is kept. The verdicts rest on times, so the
// machine should have nothing else to do. The last two need Linux.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/localcluster"
)

// campaignLimit is when a campaign that hangs is given up.
const campaignLimit = 10 * time.Minute

// options are the flags.
type options struct {
	binary  string
	rounds  int
	clients int
	only    string
}

// campaign plays on a cluster that is up.
type campaign struct {
	brokers int
	wrap    func(n int, command []string) []string // see localcluster.Config
	play    func(context.Context, options, *localcluster.Cluster) error
}

var campaigns = map[string]campaign{
	"rolling":     {brokers: 3, play: rolling},
	"crowds":      {brokers: 1, play: crowds},
	"descriptors": {brokers: 1, wrap: withFewFiles, play: descriptors},
}

func main() {
	var o options
	flag.StringVar(&o.binary, "millrace", "bin/millrace", "the millrace `executable`")
	flag.IntVar(&o.rounds, "rounds", 10, "how often all brokers are restarted")
	flag.IntVar(&o.clients, "clients", 5000, "the size of a crowd")
	flag.StringVar(&o.only, "only", "", "only the crowds with this `text` in their name")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	code := 0
	for i := range max(flag.NArg(), 1) {
		verdict := "ok"
		if err := run(ctx, o, flag.Arg(i)); err != nil {
			verdict, code = "FAILED "+err.Error(), 1
		}
		fmt.Printf("%s: %s\n", flag.Arg(i), verdict)
	}
	stop()
	os.Exit(code)
}

// run is one campaign, with a cluster of its own.
func run(ctx context.Context, o options, name string) error {
	c, ok := campaigns[name]
	if !ok {
		return errors.New("name a campaign: rolling, crowds or descriptors")
	}
	ports, err := localcluster.FreePorts(c.brokers)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "millrace-strain-")
	if err != nil {
		return fmt.Errorf("temporary folder: %w", err)
	}
	cluster, err := localcluster.New(localcluster.Config{Binary: o.binary, Dir: dir, Ports: ports, Wrap: c.wrap})
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, campaignLimit)
	defer cancel()
	if err = cluster.Start(limited); err == nil {
		err = c.play(limited, o, cluster)
	}
	if err = errors.Join(err, cluster.Close(limited)); err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w\ndata and logs are kept in %s", err, dir)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// createTopic makes a topic with a replica on every broker.
func createTopic(ctx context.Context, c *localcluster.Cluster, name string, partitions int32, configs map[string]*string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...))
	if err != nil {
		return fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, partitions, int16(c.Nodes()), configs, name); err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	return nil
}

// restart stops a broker with SIGTERM, starts it and waits until it is ready.
func restart(ctx context.Context, c *localcluster.Cluster, n int, away time.Duration) error {
	if err := c.Stop(ctx, n); err != nil {
		return err
	}
	rest(ctx, away)
	if err := c.StartNode(n); err != nil {
		return err
	}
	return c.WaitReady(ctx, n)
}

// rest waits for d; false when ctx has ended.
func rest(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
