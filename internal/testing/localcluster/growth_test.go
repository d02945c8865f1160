package localcluster

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/testbinary"
	"github.com/millrace/millrace/segment/vfs"
)

// growing is a cluster of processes whose number changes, under load.
type growing struct {
	*testing.T
	*Cluster
	ctx    context.Context
	binary string
	join   map[int][]string // by node: its join list
	kafka  *client.Client
	faults *durability.Faults
	load   *durability.Load
	reader *durability.Reader
	group  *durability.Group
}

const (
	growingTopic      = "events"
	growingPartitions = 6
)

// newGrowing has five nodes, none of which runs.
func newGrowing(t *testing.T) *growing {
	ports, err := FreePorts(5)
	if err != nil {
		t.Fatal(err)
	}
	g := &growing{T: t, binary: testbinary.Build(t), join: map[int][]string{}}
	g.Cluster, err = New(Config{Binary: g.binary, Dir: t.TempDir(), Ports: ports, Args: []string{"-c", "millrace.rebalance.quiet.ms=500"},
		Join: func(n int) []string { return g.join[n] }})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	g.ctx = ctx
	t.Cleanup(func() {
		cancel()
		_ = g.Cluster.Close(ctx)
	})
	return g
}

// start starts nodes one after the other, or all at once if they bootstrap a cluster.
func (g *growing) start(nodes ...int) {
	g.Helper()
	for _, n := range nodes {
		if err := g.StartNode(n); err != nil {
			g.Fatal(err)
		}
	}
	for _, n := range nodes {
		if err := g.WaitReady(g.ctx, n); err != nil {
			g.Fatal(err)
		}
	}
}

// begin creates the topic and puts it under load.
func (g *growing) begin(replicas int) {
	g.Helper()
	g.run("topic", "create", growingTopic, "-p", fmt.Sprint(growingPartitions), "-r", fmt.Sprint(replicas))
	g.faults = durability.NewFaults()
	target := durability.Target{Seeds: g.Addrs(), Topic: growingTopic, Partitions: growingPartitions, ValueBytes: 500, MaxMessageBytes: 1 << 16, Rate: 500}
	g.load = durability.NewLoad(target, durability.NewLedger(1, g.faults), g.faults)
	g.Cleanup(g.load.Close)
	var err error
	if g.reader, err = g.load.Reader("reader", false); err != nil {
		g.Fatal(err)
	}
	if g.group, err = g.load.Group("group", 1); err != nil {
		g.Fatal(err)
	}
	for range 2 {
		if err := g.load.Producer(); err != nil {
			g.Fatal(err)
		}
	}
	if g.kafka, err = client.Open(g.ctx, g.Addrs()); err != nil {
		g.Fatal(err)
	}
	g.Cleanup(func() { g.kafka.Close() })
}

// run runs the binary as a user would.
func (g *growing) run(args ...string) string {
	g.Helper()
	out, err := exec.CommandContext(g.ctx, g.binary, append(args, "-b", strings.Join(g.Addrs(), ","))...).CombinedOutput()
	if err != nil {
		g.Fatalf("millrace %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// await waits until something holds.
func (g *growing) await(what string, done func() bool) {
	g.Helper()
	for !done() {
		select {
		case <-g.ctx.Done():
			g.Fatalf("timed out waiting for %s\n%s", what, g.run("cluster", "partitions"))
		case <-time.After(10 * pollInterval):
		}
	}
}

// replicas are those of a topic by partition, empty while they are not known.
func (g *growing) replicas(topic string) (all [][]int32) {
	details, err := g.kafka.Admin().Kadm().ListTopics(g.ctx, topic)
	if err != nil {
		return nil
	}
	for _, p := range details[topic].Partitions.Sorted() {
		all = append(all, p.Replicas)
	}
	return all
}

// progress waits until every partition has acknowledged more.
func (g *growing) progress(after string) {
	g.Helper()
	ends, err := g.load.Ends(g.ctx)
	if err != nil {
		g.Fatal(err)
	}
	for p, end := range ends {
		g.await(fmt.Sprintf("partition %d to go on after %s", p, after), func() bool { return g.load.Ledger().AckedEnd(int32(p)) > end })
	}
}

// check ends the load, lets the consumers read everything, stops the brokers and reads the
// segment files of the nodes that hold the topic, so many replicas of each partition.
func (g *growing) check(replicas int, nodes ...int) {
	g.Helper()
	g.load.StopProducers()
	ends, err := g.load.Ends(g.ctx)
	if err != nil {
		g.Fatal(err)
	}
	g.load.WaitRead(g.ctx, ends, []*durability.Reader{g.reader}, g.group)
	g.load.Close()
	g.await("all replicas to be in sync", func() bool {
		return exec.CommandContext(g.ctx, g.binary, "cluster", "health", "-b", strings.Join(g.Addrs(), ",")).Run() == nil
	})

	folders := map[int]string{}
	for _, n := range nodes {
		folders[n] = g.DataDir(n)
	}
	if err := durability.AwaitFolders(g.ctx, vfs.OS(), folders, growingTopic, ends); err != nil {
		g.Fatal(err)
	}
	if err := g.Cluster.Close(g.ctx); err != nil {
		g.Fatal(err)
	}

	records, _, err := g.load.Ledger().CheckFolders(vfs.OS(), folders, growingTopic, replicas, ends)
	if err != nil {
		g.Fatal(err)
	}
	if counts := g.load.Ledger().Counts(); records < int64(replicas)*counts.Acknowledged || counts.Acknowledged == 0 {
		g.Errorf("%d records in %d replicas, %d were acknowledged", records, replicas, counts.Acknowledged)
	}
	if err := g.faults.Err(); err != nil {
		g.Error(err)
	}
}

// TestOneBrokerBecomesThree (M9): a single node gets two others beside it, on the same data
// and under load. Its internal topic gets three replicas by itself, the user's topic by a
// command, and then it may die. Nothing is lost.
func TestOneBrokerBecomesThree(t *testing.T) {
	g := newGrowing(t)
	g.start(1)
	g.begin(1)
	g.progress("the beginning")
	g.join[2], g.join[3] = []string{g.RPCAddr(1)}, []string{g.RPCAddr(1)}
	g.start(2)
	g.start(3)
	if out := g.run("topic", "alter", "*", "-r", "3", "--dry-run"); strings.Count(out, "\n"+growingTopic) != growingPartitions {
		t.Errorf("the dry run:\n%s", out)
	}
	g.run("topic", "alter", "*", "-r", "3")
	for _, topic := range []string{growingTopic, "__consumer_offsets"} {
		g.await("three replicas of "+topic, func() bool {
			all := g.replicas(topic)
			return len(all) > 0 && !slices.ContainsFunc(all, func(r []int32) bool { return len(r) != 3 })
		})
	}
	g.run("cluster", "health", "--exit-when-healthy")
	// It may be told of the others from now on.
	g.join[1] = []string{g.RPCAddr(1), g.RPCAddr(2), g.RPCAddr(3)}
	if err := g.Stop(g.ctx, 1); err != nil {
		t.Fatal(err)
	}
	g.progress("the stop of the first")
	g.start(1)
	g.run("cluster", "health", "--exit-when-healthy")
	if err := g.Kill(1); err != nil {
		t.Fatal(err)
	}
	g.progress("the death of the first")
	g.start(1)
	g.check(3, 1, 2, 3)
}

// TestThreeBrokersBecomeFiveAndThree (M9): under load two brokers join and get their share
// automatically; then two of the old ones are drained, stopped and removed. Nothing is lost, and
// any one of the remaining three may die.
func TestThreeBrokersBecomeFiveAndThree(t *testing.T) {
	g := newGrowing(t)
	for n := 1; n <= 3; n++ {
		g.join[n] = []string{g.RPCAddr(1), g.RPCAddr(2), g.RPCAddr(3)}
	}
	g.start(1, 2, 3)
	g.begin(3)
	g.progress("the beginning")
	g.join[4], g.join[5] = []string{g.RPCAddr(2)}, []string{g.RPCAddr(3)}
	g.start(4, 5)
	g.await("the new brokers to have their share", func() bool {
		counts, leaders := map[int32]int{}, map[int32]int{}
		for _, topic := range []string{growingTopic, "__consumer_offsets"} { // 22 partitions, 66 replicas
			for _, on := range g.replicas(topic) {
				leaders[on[0]]++
				for _, n := range on {
					counts[n]++
				}
			}
		}
		return counts[4] >= 12 && counts[5] >= 12 && leaders[4] >= 3 && leaders[5] >= 3
	})
	g.decommission(1, 2)
	g.run("cluster", "health", "--exit-when-healthy")
	if err := g.Kill(3); err != nil {
		t.Fatal(err)
	}
	g.progress("the death of the third")
	g.start(3)
	g.check(3, 3, 4, 5)
}

// decommission drains, stops and removes nodes, one after the other.
func (g *growing) decommission(nodes ...int) {
	g.Helper()
	for _, n := range nodes {
		node := fmt.Sprint(n)
		if out := g.run("cluster", "decommission", node); !strings.Contains(out, "is empty: stop it") {
			g.Errorf("broker %s while it is up:\n%s", node, out)
		}
		if err := g.Stop(g.ctx, n); err != nil {
			g.Fatal(err)
		}
		if out := g.run("cluster", "decommission", node); !strings.Contains(out, "was forgotten") {
			g.Errorf("broker %s when it is down:\n%s", node, out)
		}
		g.progress("the end of broker " + node)
	}
}

// TestThreeBrokersBecomeOne (M9): under load, all but one are drained, stopped and removed.
func TestThreeBrokersBecomeOne(t *testing.T) {
	g := newGrowing(t)
	for n := 1; n <= 3; n++ {
		g.join[n] = []string{g.RPCAddr(1), g.RPCAddr(2), g.RPCAddr(3)}
	}
	g.start(1, 2, 3)
	g.begin(3)
	g.progress("the beginning")
	g.run("topic", "alter", growingTopic, "-r", "1")
	g.decommission(1, 2)
	g.check(1, 3)
}
