// Package catchup measures what a replica that lags by gigabytes costs the producers (scenario O6
// of the fault catalog):
//
//	lab catchup -megabytes 2000 -apart /mnt/other
//
// Three brokers run on this machine under a steady load of small records. The time from when a
// record was due to its acknowledgment is measured four times: with all replicas in sync, when the
// backlog has just been written and nothing is copied yet, while one replica catches up, and in
// sync again.
//
// The lagging replica is on a broker that was down while the backlog was written, or with -new it
// is newly assigned. All brokers share one machine and one disk, which is harsher than production:
// every sync of the majority waits for the copy. -apart gives that broker another disk.
//
// It prints a table and the ratio of the 99th percentiles. It gives no verdict, because the figures
// depend on the machine. It leaves nothing behind.
package catchup

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

const (
	loaded  = "loaded"  // the topic of the measured producers
	backlog = "backlog" // the topic with the lagging replica
	behind  = 3         // the broker of that replica
	// fillBytes is the size of a record of the backlog, valueBytes of the load.
	fillBytes  = 512 << 10
	valueBytes = 1 << 10
	// stopLimit bounds a graceful stop.
	stopLimit = 30 * time.Second
)

// options are the flags.
type options struct {
	binary  string
	megs    int
	rate    int
	seconds int
	fresh   bool
	servers string
	apart   string
}

// Command is lab catchup.
var Command = command.Command{
	Name: "catchup", Summary: "measure what a replica that lags by gigabytes costs the producers", Setup: setup,
}

func setup(flags *flag.FlagSet) command.Run {
	var o options
	command.BinaryFlag(flags, &o.binary)
	flags.IntVar(&o.megs, "megabytes", 10000, "how far the replica is behind")
	flags.IntVar(&o.rate, "rate", 200, "records a second of the measured load")
	flags.IntVar(&o.seconds, "seconds", 30, "how long each measurement in step takes")
	flags.BoolVar(&o.fresh, "new", false, "a new replica, instead of one that was away")
	flags.StringVar(&o.servers, "c", "", "configurations of the brokers, `key=value,...`")
	flags.StringVar(&o.apart, "apart", "", "a `directory` on another disk for the broker that is behind")
	return func(ctx context.Context) error { return run(ctx, o) }
}

// run is the whole measurement.
func run(ctx context.Context, o options) (err error) {
	dir, err := os.MkdirTemp("", "millrace-catchup-")
	if err != nil {
		return fmt.Errorf("temporary folder: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	ports, err := localcluster.FreePorts(3)
	if err != nil {
		return err
	}
	var args []string
	for _, setting := range strings.FieldsFunc(o.servers, func(r rune) bool { return r == ',' }) {
		args = append(args, "-c", setting)
	}
	cluster, err := localcluster.New(localcluster.Config{Binary: o.binary, Dir: dir, Ports: ports, Args: args})
	if err != nil {
		return err
	}
	if o.apart != "" {
		var other string
		if other, err = os.MkdirTemp(o.apart, "millrace-catchup-"); err != nil {
			return fmt.Errorf("-apart: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(other)) }()
		if err := link(cluster.DataDir(behind), other); err != nil {
			return fmt.Errorf("-apart: %w", err)
		}
	}
	defer func() {
		stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopLimit)
		defer cancel()
		err = errors.Join(err, cluster.Close(stopping))
	}()
	if err := cluster.Start(ctx); err != nil {
		return err
	}
	c, err := client.Open(ctx, cluster.Addrs()[:2], client.WithLinger(0))
	if err != nil {
		return err
	}
	defer c.Close()
	m := measurement{options: o, cluster: cluster, client: c}
	return m.play(ctx)
}

// link creates name as a symbolic link to a directory.
func link(name, folder string) error {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return err
	}
	return os.Symlink(folder, name)
}

// measurement is one run on brokers that are up.
type measurement struct {
	options
	cluster *localcluster.Cluster
	client  *client.Client
	longest []string // the last load's worst latency in each 5 s
}

func (m *measurement) play(ctx context.Context) error {
	admin := m.client.Admin()
	if err := admin.Create(ctx, client.TopicSpec{Name: loaded, Partitions: 6, Replicas: 3}); err != nil {
		return err
	}
	if err := m.createBacklog(ctx); err != nil {
		return err
	}
	aWhile := func(begun time.Time) bool { return time.Since(begun) > time.Duration(m.seconds)*time.Second }
	before, err := m.load(ctx, aWhile)
	if err != nil {
		return err
	}
	if !m.fresh {
		if err := m.cluster.Kill(behind); err != nil {
			return err
		}
	}
	if err := m.fill(ctx); err != nil {
		return err
	}
	// A disk stays busy for a while after gigabytes were written, which must not be blamed on the
	// copy.
	filled, err := m.load(ctx, aWhile)
	if err != nil {
		return err
	}
	if err := m.beginToCatchUp(ctx); err != nil {
		return err
	}
	var took time.Duration
	during, err := m.load(ctx, func(begun time.Time) bool {
		took = time.Since(begun)
		return m.caughtUp(ctx)
	})
	if err != nil {
		return err
	}
	longest := m.longest
	after, err := m.load(ctx, aWhile)
	if err != nil {
		return err
	}
	fmt.Printf("%-22s %8s %9s %9s %9s %9s\n", "replicas", "records", "p50", "p99", "p99.9", "longest")
	for _, row := range []struct {
		name string
		took []time.Duration
	}{{"in step", before}, {"backlog just written", filled}, {"one is catching up", during}, {"in step again", after}} {
		fmt.Printf("%-22s %8d %9s %9s %9s %9s\n", row.name, len(row.took), quantile(row.took, 0.5), quantile(row.took, 0.99), quantile(row.took, 0.999), quantile(row.took, 1))
	}
	fmt.Printf("longest in each 5 s of catching up: %s\n", strings.Join(longest, " "))
	// The lower of the two, so that other activity on the machine does not flatter the ratio.
	usual := min(quantile(before, 0.99), quantile(after, 0.99))
	fmt.Printf("catchup: %d MB in %s, %.0f MB/s; p99 is %.2f times that in step\n", m.megs, took.Round(time.Second/10),
		float64(m.megs)/took.Seconds(), float64(quantile(during, 0.99))/float64(usual))
	return nil
}

// createBacklog creates the backlog topic: on all brokers, or with -new on the first two.
func (m *measurement) createBacklog(ctx context.Context) error {
	admin := m.client.Admin()
	if err := admin.Create(ctx, client.TopicSpec{Name: backlog, Partitions: 1, Replicas: 3, Configs: map[string]string{"segment.bytes": fmt.Sprint(256 << 20)}}); err != nil {
		return err
	}
	if !m.fresh {
		return nil
	}
	return m.assign(ctx, 1, 2)
}

// assign reassigns the backlog to these brokers, and waits until that is done.
func (m *measurement) assign(ctx context.Context, brokers ...int32) error {
	if err := m.beginToAssign(ctx, brokers...); err != nil {
		return err
	}
	for !m.settled(ctx) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}

func (m *measurement) beginToAssign(ctx context.Context, brokers ...int32) error {
	var request kadm.AlterPartitionAssignmentsReq
	request.Assign(backlog, 0, brokers)
	answers, err := m.client.Admin().Kadm().AlterPartitionAssignments(ctx, request)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		return fmt.Errorf("assign brokers %v: %w", brokers, err)
	}
	return nil
}

// settled reports whether no reassignment is in progress.
func (m *measurement) settled(ctx context.Context) bool {
	moving, err := m.client.Admin().Kadm().ListPartitionReassignments(ctx, kadm.TopicsSet{backlog: {0: {}}})
	return err == nil && len(moving) == 0
}

func (m *measurement) beginToCatchUp(ctx context.Context) error {
	if m.fresh {
		return m.beginToAssign(ctx, 1, 2, behind)
	}
	return m.cluster.StartNode(behind)
}

// caughtUp reports whether the replica is in sync.
func (m *measurement) caughtUp(ctx context.Context) bool {
	topics, err := m.client.Admin().Kadm().ListTopics(ctx, backlog, loaded)
	if err != nil || !m.settled(ctx) {
		return false
	}
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			if !slices.Contains(p.ISR, behind) {
				return false
			}
		}
	}
	return true
}

// fill writes the backlog, which does not compress.
func (m *measurement) fill(ctx context.Context) error {
	random, value := rand.NewChaCha8([32]byte{1}), make([]byte, fillBytes)
	var failed error
	var once sync.Once
	for left := int64(m.megs) << 20; left > 0; left -= fillBytes {
		_, _ = random.Read(value)
		m.client.Kgo().Produce(ctx, &kgo.Record{Topic: backlog, Value: slices.Clone(value)}, func(_ *kgo.Record, err error) {
			if err != nil {
				once.Do(func() { failed = err })
			}
		})
	}
	if err := errors.Join(m.client.Flush(ctx), failed); err != nil {
		return fmt.Errorf("write the backlog: %w", err)
	}
	return nil
}

// load sends records at a steady rate until done, which it polls twice a second. It returns each
// record's latency from when it was due.
func (m *measurement) load(ctx context.Context, done func(begun time.Time) bool) ([]time.Duration, error) {
	var mu sync.Mutex
	var took []time.Duration
	var failed error
	var longest []time.Duration
	ended := make(chan struct{})
	begun, interval := time.Now(), time.Second/time.Duration(m.rate)
	go func() {
		defer close(ended)
		for !done(begun) && ctx.Err() == nil {
			time.Sleep(500 * time.Millisecond)
		}
	}()
	random, value := rand.NewChaCha8([32]byte{2}), make([]byte, valueBytes)
	for due := begun; ; due = due.Add(interval) {
		select {
		case <-ended:
			err := errors.Join(m.client.Flush(ctx), ctx.Err())
			mu.Lock()
			defer mu.Unlock()
			slices.Sort(took)
			m.longest = nil
			for _, l := range longest {
				m.longest = append(m.longest, l.Round(time.Millisecond).String())
			}
			return took, errors.Join(err, failed)
		case <-time.After(time.Until(due)):
		}
		_, _ = random.Read(value)
		m.client.Kgo().Produce(ctx, &kgo.Record{Topic: loaded, Value: slices.Clone(value)}, func(_ *kgo.Record, err error) {
			mu.Lock()
			defer mu.Unlock()
			latency, period := time.Since(due), int(due.Sub(begun)/(5*time.Second))
			for len(longest) <= period {
				longest = append(longest, 0)
			}
			longest[period] = max(longest[period], latency)
			if took = append(took, latency); err != nil {
				failed = err
			}
		})
	}
}

// quantile returns a quantile of sorted durations.
func quantile(sorted []time.Duration, q float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))].Round(100 * time.Microsecond)
}
