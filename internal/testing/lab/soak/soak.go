// Package soak runs three broker processes under load for a long time, kills, stops and restarts
// them, and checks every record. It is behind make soak:
//
//	lab soak -duration 1m -kills 10 -records 100000 -seed 7
//
// The load is idempotent producers, a producer that sends each batch once, a consumer group that
// commits and has a member of each protocol, a reader from the start and one with
// auto.offset.reset=latest, and the loads of packages txnload, queueload and keyedload. Meanwhile a
// nemesis with a printed seed picks faults: SIGSTOP of a partition's leader; SIGKILL of a leader,
// of two brokers or of all three, which restart in any order; SIGKILL during a start; SIGTERM of a
// leader or of all. Package durability has the load and the properties that are checked. At the end
// the brokers are stopped, and the segment files of all replicas are read and compared.
//
// Until half of -duration has passed, the links between brokers have the round trip of -rtt, so that
// leaders pipeline. A run with that delay fails if none has.
//
// The last line is "soak: ok ..." or "soak: FAILED ...". A run fails if a property is violated, or
// if it does not reach -duration, -kills and -records; either way it prints what it did. It leaves
// nothing running. It keeps the data of a failed run and prints the directory, unless the run was
// interrupted.
package soak

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/archivecheck"
	"github.com/millrace/millrace/internal/testing/durability/keyedload"
	"github.com/millrace/millrace/internal/testing/durability/queueload"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/testing/lab/pipelining"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

const (
	topic      = "soak"
	partitions = 6
	replicas   = 3
	group      = "soak"
	producers  = 4
	valueBytes = 120
	// maxMessage is the topic's max.message.bytes; the plain producer exceeds it.
	maxMessage = 256 << 10
	// headroom raises the rate above -records per -duration, to make up for the time in which
	// brokers are down.
	headroom = 1.35
	// readLimit bounds how long consumers may need for what is left at the end.
	readLimit = 2 * time.Minute
	// stopLimit bounds a graceful stop.
	stopLimit = 30 * time.Second
	// queueLock is how long a worker may hold a record.
	queueLock = time.Second
)

// options are the flags.
type options struct {
	binary    string
	untimed   bool // see durability.Load.Untimed
	duration  time.Duration
	kills     int
	records   int64
	limit     time.Duration
	seed      int64
	secure    bool
	roundTrip time.Duration
}

// define defines the flags; their defaults are the minimums of make soak.
func (o *options) define(flags *flag.FlagSet) {
	command.BinaryFlag(flags, &o.binary)
	flags.DurationVar(&o.duration, "duration", 10*time.Minute, "the least time to run")
	flags.IntVar(&o.kills, "kills", 100, "the least number of kills")
	flags.Int64Var(&o.records, "records", 10_000_000, "the least number of acknowledged records")
	flags.DurationVar(&o.limit, "limit", 30*time.Minute, "when to give up")
	command.RoundTripFlag(flags, &o.roundTrip)
	command.SeedFlag(flags, &o.seed)
	command.SecureFlag(flags, &o.secure)
}

// Command is lab soak.
var Command = command.Command{
	Name: "soak", Summary: "kill, stop and restart brokers under load, and check every record", Setup: setup,
}

func setup(flags *flag.FlagSet) command.Run {
	var o options
	o.define(flags)
	return func(ctx context.Context) error {
		return command.Campaign(ctx, os.Stdout, "soak", &o.seed, func() (string, error) { return run(ctx, o) })
	}
}

// run performs the soak. It removes its directory unless it fails.
func run(ctx context.Context, o options) (line string, err error) {
	fmt.Printf("soak: seed %d; at least %s, %d kills, %d records\n", o.seed, o.duration, o.kills, o.records)
	dir, err := os.MkdirTemp("", "millrace-soak-")
	if err != nil {
		return "", fmt.Errorf("temporary folder: %w", err)
	}
	defer func() {
		if err != nil && ctx.Err() == nil {
			fmt.Printf("data and logs of the brokers are kept in %s\n", dir)
			return
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	ports, err := localcluster.FreePorts(3)
	if err != nil {
		return "", err
	}

	links, err := startDelay(ports, o.roundTrip)
	if err != nil {
		return "", err
	}
	defer links.close()

	cluster, err := startCluster(ctx, o, dir, ports, links)
	if err != nil {
		return "", err
	}
	defer func() {
		stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopLimit)
		defer cancel()
		if ctx.Err() != nil {
			cancel() // skip the graceful stop after Ctrl-C
		}
		err = errors.Join(err, cluster.Close(stopping))
	}()
	user, err := cluster.AddUser(ctx, "load")
	if err != nil {
		return "", err
	}
	transactions := txnload.Config{
		Seeds: cluster.Addrs(), Dial: user.Dial, Seed: uint64(o.seed), Partitions: 3, Writers: 2,
		Pause: 50 * time.Millisecond, Patience: 3 * time.Second, Timeout: 8 * time.Second,
	}
	if err := createTopics(ctx, cluster, transactions); err != nil {
		return "", err
	}
	faults := durability.NewFaults()
	s := &soak{
		options: o, cluster: cluster, links: links, user: user, faults: faults, rng: rand.New(rand.NewPCG(uint64(o.seed), 0)),
		ledger: durability.NewLedger(uint32(o.seed), faults), began: time.Now(), resumes: map[string][]time.Duration{},
	}
	s.transactions = txnload.Start(transactions, faults)
	defer s.transactions.Close()
	if err := s.startQueue(ctx); err != nil {
		return "", err
	}
	defer s.queue.Close()
	s.keyed = keyedload.Start(&rawclient.Cluster{
		Seeds: cluster.Addrs(), Dial: user.Dial, Seed: uint64(o.seed), Patience: transactions.Patience, Faults: faults,
	}, transactions.Pause)
	defer s.keyed.Close()
	if err := s.startArchive(ctx, dir); err != nil {
		return "", err
	}
	defer s.archive.Close()
	return s.play(ctx)
}

func (s *soak) startQueue(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	s.queue, err = queueload.Start(ctx, queueload.Config{
		Seeds: s.cluster.Addrs(), Dial: s.user.Dial, Seed: uint64(s.seed), Pause: 50 * time.Millisecond, Patience: 3 * time.Second, Lock: queueLock,
	}, s.faults)
	return err
}

// startCluster starts three brokers.
func startCluster(ctx context.Context, o options, dir string, ports []localcluster.Ports, links *delay) (*localcluster.Cluster, error) {
	args := append([]string{"-c", fmt.Sprintf("%s=%d", queueload.MinLockKey, queueLock.Milliseconds())}, txnload.BrokerArgs...)
	config := localcluster.Config{Binary: o.binary, Dir: dir, Ports: ports, Secure: o.secure, Args: append(args, archiveArgs(dir)...)}
	links.route(&config)

	c, err := localcluster.New(config)
	if err != nil {
		return nil, err
	}
	if err := c.Start(ctx); err != nil {
		return nil, errors.Join(err, c.Close(ctx))
	}
	return c, nil
}

func createTopics(ctx context.Context, c *localcluster.Cluster, transactions txnload.Config) error {
	client, err := kgo.NewClient(c.Admin().Options(kgo.SeedBrokers(c.Addrs()...))...)
	if err != nil {
		return fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	segmentBytes, maxBytes := fmt.Sprint(16<<20), fmt.Sprint(maxMessage)
	configs := map[string]*string{"segment.bytes": &segmentBytes, "max.message.bytes": &maxBytes}
	resp, err := kadm.NewClient(client).CreateTopic(ctx, partitions, replicas, configs, topic)
	if err = errors.Join(err, resp.Err); err != nil {
		return fmt.Errorf("create topic: %w", err)
	}
	if err := queueload.CreateTopics(ctx, kadm.NewClient(client), replicas); err != nil {
		return err
	}
	if err := keyedload.CreateTopics(ctx, kadm.NewClient(client), replicas); err != nil {
		return err
	}
	return transactions.CreateTopics(ctx, kadm.NewClient(client), replicas)
}

// soak is one run on a cluster that is up.
type soak struct {
	options
	cluster      *localcluster.Cluster
	links        *delay
	pipelined    *pipelining.Counter
	user         localcluster.Login // of the loads
	faults       *durability.Faults
	ledger       *durability.Ledger
	load         *durability.Load
	crowd        *durability.Crowd
	transactions *txnload.Load
	queue        *queueload.Load
	keyed        *keyedload.Load
	archive      *archivecheck.Check
	rng          *rand.Rand
	began        time.Time

	kills   int
	resumes map[string][]time.Duration // how long writes paused, by fault
}

// play starts the load, runs the nemesis, and verifies.
func (s *soak) play(ctx context.Context) (line string, err error) {
	defer func() {
		if err != nil { // say what was done until then, and why else it may have failed
			s.progress()
			err = errors.Join(err, s.faults.Err())
		}
	}()
	ctx, cancel := context.WithTimeoutCause(ctx, s.limit, fmt.Errorf("not done after %s", s.limit))
	defer cancel()
	s.load = durability.NewLoad(durability.Target{
		Seeds: s.cluster.Addrs(), Dial: s.user.Options(), Topic: topic, Partitions: partitions, ValueBytes: valueBytes, MaxMessageBytes: maxMessage,
		Rate: int(float64(s.records) / s.duration.Seconds() * headroom / producers), BothProtocols: true,
	}, s.ledger, s.faults)
	s.load.Untimed = s.untimed
	defer s.load.Close()
	if s.crowd, err = s.load.Crowd(group, producers); err != nil {
		return "", err
	}

	s.pipelined = pipelining.Watch(s.cluster)
	defer s.pipelined.Close()

	watching := make(chan struct{})
	go func() {
		defer close(watching)
		s.watchExits(ctx)
	}()
	defer func() { <-watching }()
	defer cancel() // before the wait, so that it ends
	if err := s.runNemesis(ctx); err != nil {
		return "", s.why(ctx, err)
	}
	ends, err := s.drain(ctx)
	if err != nil {
		return "", s.why(ctx, err)
	}
	counts := s.ledger.Counts()
	if err := s.verify(ctx, ends); err != nil {
		return "", err
	}
	if s.faults.Err() != nil {
		return "", errors.New("the records were checked")
	}
	if s.roundTrip > 0 && s.pipelined.Total() == 0 {
		return "", pipelining.ErrNone
	}
	return s.summary(counts), nil
}

// why adds the timeout and the progress to err, if the run timed out.
func (s *soak) why(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return fmt.Errorf("%w: %s: %w", context.Cause(ctx), s.progressLine(), err)
}

// watchExits records brokers that exit unexpectedly.
func (s *soak) watchExits(ctx context.Context) {
	for {
		select {
		case e := <-s.cluster.Exits():
			s.faults.Add(durability.CE, "%v", e.Err)
		case <-ctx.Done():
			return
		}
	}
}
