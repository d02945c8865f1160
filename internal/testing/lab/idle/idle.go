// Package idle measures what unused partitions cost. It is behind make idle:
//
//	lab idle -partitions 1000 -profiles /tmp/profiles
//
// It runs three broker processes, creates a topic with a replica of each partition on all of them,
// and lets them settle. Then it reads from /proc what each broker does while idle: CPU time, reads
// and writes, and how often its threads go to sleep. These depend far less on the machine's other
// load than any duration does. Memory, open files and goroutines are counted at the end. After that
// it restarts one broker and kills another. Last, it measures what outages cost a few busy partitions
// beside the idle ones. It needs Linux, and leaves nothing behind.
//
// With -profiles it also saves CPU, heap and goroutine profiles of the first broker, for go tool
// pprof.
package idle

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	topic    = "idle"
	replicas = 3
	// createLimit bounds how long the partitions may need until each has a leader.
	createLimit = 20 * time.Minute
	// restartLimit bounds the stop and the start of one broker, each.
	restartLimit = 2 * time.Minute
	// forcedGCPeriod is how often Go collects garbage in an idle process. A measurement of this
	// length includes one collection; a shorter one includes it only by chance.
	forcedGCPeriod = 2 * time.Minute
)

// options are the flags.
type options struct {
	binary     string
	partitions int
	settle     time.Duration
	watch      time.Duration
	profiles   string
}

// Command is lab idle.
var Command = command.Command{
	Name: "idle", Summary: "measure what idle partitions cost three brokers (Linux)", Setup: setup,
}

func setup(flags *flag.FlagSet) command.Run {
	var o options
	command.BinaryFlag(flags, &o.binary)
	flags.IntVar(&o.partitions, "partitions", 1000, "how many partitions, each on all three brokers; 0 for none")
	flags.DurationVar(&o.settle, "settle", 30*time.Second, "how long to wait between the creation and the measurement")
	flags.DurationVar(&o.watch, "watch", forcedGCPeriod, "how long to measure")
	flags.StringVar(&o.profiles, "profiles", "", "a `directory` for profiles of the first broker")
	return func(ctx context.Context) error { return run(ctx, o, os.Stdout) }
}

// run measures once and prints a table.
func run(ctx context.Context, o options, out io.Writer) (err error) {
	dir, err := os.MkdirTemp("", "millrace-idle-")
	if err != nil {
		return fmt.Errorf("temporary folder: %w", err)
	}
	defer os.RemoveAll(dir)
	cluster, err := start(ctx, o.binary, dir)
	if err != nil {
		return err
	}
	defer func() {
		for node := 1; node <= cluster.Nodes(); node++ {
			_ = cluster.Kill(node) // a clean stop takes long here
		}
		stopping, cancel := context.WithTimeout(context.Background(), restartLimit)
		defer cancel()
		err = errors.Join(err, cluster.Close(stopping))
	}()

	if err := measureIdle(ctx, cluster, o, out); err != nil {
		return err
	}
	if o.partitions == 0 {
		return nil
	}

	if err := startReady(ctx, cluster, killed); err != nil {
		return err
	}
	return measureOutages(ctx, cluster, o, out)
}

// measureIdle creates the partitions and prints what they cost. It leaves a broker killed.
func measureIdle(ctx context.Context, cluster *localcluster.Cluster, o options, out io.Writer) error {
	created, err := create(ctx, cluster.Addrs(), o.partitions)
	if err != nil {
		return err
	}
	spent, err := spent(cluster)
	if err != nil {
		return err
	}

	if !timeutil.Sleep(ctx, o.settle) {
		return ctx.Err()
	}
	before, err := terms(ctx, cluster.Addrs(), o.partitions)
	if err != nil {
		return err
	}
	costs, err := watch(ctx, cluster, o.watch)
	if err != nil {
		return err
	}
	after, err := terms(ctx, cluster.Addrs(), o.partitions)
	if err != nil {
		return err
	}
	if o.profiles != "" {
		if err := profile(ctx, cluster.HTTPAddr(1), o.profiles, o.watch); err != nil {
			return err
		}
	}

	restarted, err := restart(ctx, cluster, cluster.Nodes())
	if err != nil {
		return err
	}
	led, elected, err := failover(ctx, cluster, o.partitions)
	if err != nil {
		return err
	}

	fmt.Fprintf(out, "%d partitions on each of %d brokers: created in %.1f s, with %.1f s of processor time a broker; ready %.1f s after a restart; %d needless elections\n",
		o.partitions, cluster.Nodes(), created.Seconds(), spent.Seconds(), restarted.Seconds(), after-before)
	fmt.Fprintf(out, "%d partitions had another leader %.1f s after the SIGKILL of theirs\n", led, elected.Seconds())
	return print(out, costs)
}

// start runs three brokers.
func start(ctx context.Context, binary, dir string) (*localcluster.Cluster, error) {
	ports, err := localcluster.FreePorts(replicas)
	if err != nil {
		return nil, err
	}
	c, err := localcluster.New(localcluster.Config{Binary: binary, Dir: dir, Ports: ports})
	if err != nil {
		return nil, err
	}
	if err := c.Start(ctx); err != nil {
		return nil, errors.Join(err, c.Close(ctx))
	}
	return c, nil
}

// create makes the topic and returns how long it took until every partition had a
// leader.
func create(ctx context.Context, addrs []string, partitions int) (time.Duration, error) {
	if partitions == 0 {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, createLimit)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(addrs...))
	if err != nil {
		return 0, fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	admin, began := kadm.NewClient(client), time.Now()
	admin.SetTimeoutMillis(int32(createLimit.Milliseconds()))
	created, err := admin.CreateTopic(ctx, int32(partitions), replicas, nil, topic)
	if err = errors.Join(err, created.Err); err != nil {
		return 0, fmt.Errorf("create %d partitions: %w", partitions, err)
	}
	for {
		// Brokers that are creating thousands of replicas may not respond in time.
		topics, failed := admin.ListTopics(ctx, topic)
		led := 0
		for _, p := range topics[topic].Partitions {
			if p.Err == nil && p.Leader >= 0 {
				led++
			}
		}
		if led == partitions {
			return time.Since(began), nil
		}
		if !timeutil.Sleep(ctx, 50*time.Millisecond) {
			return 0, fmt.Errorf("%d of %d partitions have a leader: %w", led, partitions, errors.Join(ctx.Err(), failed))
		}
	}
}

// terms returns the sum of the partitions' leader epochs. It grows with each election, and an idle
// cluster should have none.
func terms(ctx context.Context, addrs []string, partitions int) (sum int, err error) {
	if partitions == 0 {
		return 0, nil
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(addrs...))
	if err != nil {
		return 0, fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(ctx, topic)
	if err != nil {
		return 0, fmt.Errorf("list partitions: %w", err)
	}
	for _, p := range topics[topic].Partitions {
		sum += int(p.LeaderEpoch)
	}
	return sum, nil
}

// restart stops a broker and returns how long its next start takes until it is ready.
func restart(ctx context.Context, c *localcluster.Cluster, node int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*restartLimit)
	defer cancel()
	if err := c.Stop(ctx, node); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := startReady(ctx, c, node); err != nil {
		return 0, err
	}
	return time.Since(began), nil
}

// startReady starts a broker and waits until it is ready.
func startReady(ctx context.Context, c *localcluster.Cluster, node int) error {
	ctx, cancel := context.WithTimeout(ctx, restartLimit)
	defer cancel()
	if err := c.StartNode(node); err != nil {
		return err
	}
	return c.WaitReady(ctx, node)
}

// profile saves profiles of a broker.
func profile(ctx context.Context, address, dir string, watch time.Duration) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("folder of profiles: %w", err)
	}
	for name, path := range map[string]string{
		"cpu": fmt.Sprintf("profile?seconds=%d", int(watch.Seconds())), "heap": "heap", "goroutine": "goroutine",
	} {
		body, err := get(ctx, "http://"+address+"/debug/pprof/"+path)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name+".pprof"), body, 0o644)
		}
		if err != nil {
			return fmt.Errorf("keep profile: %w", err)
		}
	}
	return nil
}

// get returns the body of an HTTP response.
func get(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, response.Status)
	}
	return body, err
}
