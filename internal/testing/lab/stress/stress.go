// Package stress measures what well-behaved clients see of broker processes under stress. It is
// behind make memory. Its arguments name campaigns:
//
//	lab stress crowds        # thousands of clients trickle, stall, or never read
//	lab stress descriptors   # more connections arrive than the process may open files
//	lab stress memory        # all kinds of load at once, on brokers with little memory
//
// With -secure the clients log in over TLS, and crowds of strangers that never do are added.
//
// Each prints its figures and ends with the line "NAME: ok" or "NAME: FAILED ...". The data of a
// failed campaign is kept. The verdicts depend on timing, so the machine should be otherwise idle.
// The campaigns need Linux.
package stress

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

// campaignLimit bounds a campaign, in case it hangs.
const campaignLimit = 20 * time.Minute

// options are the flags.
type options struct {
	binary    string
	clients   int
	only      string
	secure    bool
	megabytes int64
	brokers   int
}

// campaign plays on a cluster that is up.
type campaign struct {
	brokers int
	limited bool                                // the flags give the brokers' number and memory
	wrap    func(n int, line []string) []string // see localcluster.Config
	play    func(context.Context, options, *localcluster.Cluster) error
}

var campaigns = map[string]campaign{
	"crowds":      {brokers: 1, play: crowds},
	"descriptors": {brokers: 1, wrap: withFewFiles, play: descriptors},
	"memory":      {limited: true, play: withinMemory},
}

var errNoCampaign = errors.New("name a campaign: crowds, descriptors or memory")

// Command is lab stress.
var Command = command.Command{
	Name: "stress", Summary: "measure what clients see of slow clients and too few descriptors",
	Operands: "crowds|descriptors|memory...", Setup: setup,
}

func setup(flags *flag.FlagSet) command.Run {
	var o options
	command.BinaryFlag(flags, &o.binary)
	command.SecureFlag(flags, &o.secure)
	flags.IntVar(&o.clients, "clients", 5000, "the size of a crowd")
	flags.Int64Var(&o.megabytes, "megabytes", 256, "the memory of each broker, in the campaign memory")
	flags.IntVar(&o.brokers, "brokers", 3, "the number of brokers, in the campaign memory")
	flags.StringVar(&o.only, "only", "", "only the crowds with this `text` in their name")
	return func(ctx context.Context) (failed error) {
		if flags.NArg() == 0 {
			return errNoCampaign
		}
		for _, name := range flags.Args() {
			verdict := "ok"
			if err := run(ctx, o, name); err != nil {
				verdict, failed = "FAILED "+err.Error(), command.ErrReported
			}
			fmt.Printf("%s: %s\n", name, verdict)
		}
		return failed
	}
}

// run is one campaign, with a cluster of its own.
func run(ctx context.Context, o options, name string) error {
	c, ok := campaigns[name]
	if !ok {
		return errNoCampaign
	}
	var args []string
	if c.limited {
		c.brokers, args = o.brokers, []string{"--memory", fmt.Sprintf("%dMB", o.megabytes)}
	}
	ports, err := localcluster.FreePorts(c.brokers)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "millrace-stress-")
	if err != nil {
		return fmt.Errorf("temporary folder: %w", err)
	}
	cluster, err := localcluster.New(localcluster.Config{Binary: o.binary, Dir: dir, Ports: ports, Args: args, Wrap: c.wrap, Secure: o.secure})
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
	client, err := kgo.NewClient(c.Admin().Options(kgo.SeedBrokers(c.Addrs()...))...)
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
func restart(ctx context.Context, c *localcluster.Cluster, n int) error {
	if err := c.Stop(ctx, n); err != nil {
		return err
	}
	if err := c.StartNode(n); err != nil {
		return err
	}
	return c.WaitReady(ctx, n)
}
