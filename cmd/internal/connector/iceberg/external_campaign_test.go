//go:build external && unix

package iceberg_test

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testlake"
)

var seed = flag.Uint64("seed", 1, "chooses the records and the faults of the campaign")

const campaignBrokers = 3

// commitDirs are where a commit writes.
var commitDirs = []string{"data/", "metadata/manifests/", "metadata/"}

type fault func(*campaign)

var (
	someFaults = []fault{(*campaign).killCopy, (*campaign).pauseCopy, (*campaign).killBroker}
	everyFault = slices.Concat(someFaults, []fault{(*campaign).stopCopy, (*campaign).pauseBroker, (*campaign).killAllBrokers})
)

func TestExternalCampaign(t *testing.T) {
	t.Parallel()
	faults := someFaults
	if isLong() {
		faults = slices.Repeat(everyFault, 4)
	}
	newLake(t, nil).runCampaign(t, faults)
}

// campaign is a rig with three brokers as processes, two copies, and producers.
type campaign struct {
	*rig
	random   *rand.Rand
	cluster  *localcluster.Cluster
	client   *client.Client
	copies   [2]*runningCopy
	workload *workload
}

// runCampaign has the faults happen in random order. Before each third of them, the topic gets another
// partition and another schema.
func (l lake) runCampaign(t *testing.T, faults []fault) {
	t.Logf("-seed %d", *seed)
	c := l.startCampaign(t)

	for done, i := range c.random.Perm(len(faults)) {
		c.awaitProgress()
		if done%(len(faults)/3) == 0 {
			c.addPartition()
			c.workload.addSchema()
		}
		faults[i](c)
	}
	c.awaitProgress()

	// The last start has orphans to sweep, and rows to catch up on.
	writer := c.awaitWriter()
	t.Logf("stop the standby, copy %d", c.copies[1-writer].command.Process.Pid)
	c.copies[1-writer].stop()
	c.awaitCommitUnderWay()
	c.copies[writer].kill()
	c.workload.stop()
	c.agePartialFiles()
	c.startCopy(0)

	c.workload.wantCommitted(c.rig)
	c.expectTable()

	// A copy that runs could expire a snapshot while it is read.
	c.copies[0].stop()
	report, err := testlake.Inspect(t, c.table)
	must(t, err)

	snapshots := report.Snapshots
	c.expectSnapshots(snapshots)
	if first := snapshots[0].Summary; first["added-records"] == first["total-records"] && first["operation"] == "append" {
		t.Error("no snapshot has expired")
	}
	t.Logf("%d faults, %d rows, %d retained snapshots", len(faults), len(c.wantRows), len(snapshots))
}

func (l lake) startCampaign(t *testing.T) *campaign {
	ports, err := localcluster.FreePorts(campaignBrokers)
	must(t, err)
	quickGroups := []string{"-c", "group.initial.rebalance.delay.ms=0"}
	cluster, err := localcluster.New(localcluster.Config{Binary: l.binary, Dir: t.TempDir(), Ports: ports, Args: quickGroups})
	must(t, err)
	t.Cleanup(func() { cluster.Close(t.Context()) }) // that context has ended, so it kills them
	must(t, cluster.Start(t.Context()))

	c := &campaign{rig: l.newRig(t, cluster.Addrs()), random: rand.New(rand.NewPCG(*seed, 0)), cluster: cluster}
	c.client, err = client.Open(t.Context(), c.brokers, client.WithLogger(slog.New(slog.DiscardHandler)))
	must(t, err)
	t.Cleanup(func() { c.client.Close() })

	forever := map[string]string{"retention.ms": "-1"}
	spec := client.TopicSpec{Name: topic, Partitions: campaignBrokers, Replicas: campaignBrokers, Configs: forever}
	must(t, c.client.Admin().Create(t.Context(), spec))

	c.workload = startWorkload(t, c.brokers, newSubject(t, c.client.Kgo()), campaignBrokers)
	for i := range c.copies {
		c.startCopy(i)
	}
	return c
}

func (c *campaign) startCopy(i int) {
	c.copies[i] = c.rig.startCopy("format: registry", "snapshot_retention: 10s")
}

// agePartialFiles backdates the files that killed copies were writing. A directory keeps those for a day,
// since they could be a slow writer's.
func (c *campaign) agePartialFiles() {
	if c.s3 != nil {
		return
	}

	earlier := time.Now().Add(-25 * time.Hour)
	for _, dir := range commitDirs {
		paths, err := filepath.Glob(filepath.Join(c.location, dir, ".partial-*"))
		must(c.t, err)
		for _, path := range paths {
			must(c.t, os.Chtimes(path, earlier, earlier))
		}
	}
}

func (c *campaign) addPartition() {
	admin := kadm.NewClient(c.client.Kgo())
	c.workload.partitions++

	eventually(c.t, func() error {
		// The response may be lost, so only the metadata counts.
		_, updateErr := admin.UpdatePartitions(c.t.Context(), c.workload.partitions, topic)
		topics, err := admin.ListTopics(c.t.Context(), topic)
		if len(topics[topic].Partitions) != c.workload.partitions {
			return errors.Join(errors.New("the partition is not added"), updateErr, err)
		}
		return nil
	})
}

// awaitProgress waits until the table has more rows than the producers have committed by now.
func (c *campaign) awaitProgress() {
	c.t.Helper()
	c.awaitRows(int(c.workload.committed.Load()) + 1)
}

// awaitWriter waits until one copy stands by, and returns the number of the other.
func (c *campaign) awaitWriter() (writer int) {
	c.t.Helper()
	eventually(c.t, func() error {
		log, err := connectorstatus.Read(c.t.Context(), ops.KgoTransport(c.client.Kgo()))
		if err != nil {
			return err
		}

		var standingBy []int
		for _, report := range log.Connectors(time.Now())[0].Copies {
			for i, running := range c.copies {
				isItsReport := strings.Contains(report.Copy, fmt.Sprintf("-%d-", running.command.Process.Pid))
				if isItsReport && report.Activity == "stands by" {
					standingBy = append(standingBy, i)
				}
			}
		}
		if len(standingBy) != 1 {
			return fmt.Errorf("%d copies stand by", len(standingBy))
		}

		writer = 1 - standingBy[0]
		return nil
	})
	return writer
}

// awaitCommitUnderWay returns just after a commit has stored a data file, a manifest or its version.
// A fault at a random time would nearly always meet a copy that only waits.
func (c *campaign) awaitCommitUnderWay() {
	dir := commitDirs[c.random.IntN(len(commitDirs))]
	list := func() []store.Entry {
		entries, err := c.store.List(c.t.Context(), dir)
		must(c.t, err)
		return entries
	}

	before := list()
	deadline := time.Now().Add(patience)
	tick := time.Tick(time.Millisecond)
	for slices.Equal(list(), before) {
		if now := <-tick; now.After(deadline) {
			c.t.Fatalf("nothing changes in %s", dir)
		}
	}
}

// awaitBusyWriter returns the number of the copy that writes, when that is within a commit. It logs
// how the caller is about to interrupt it.
func (c *campaign) awaitBusyWriter(how string) int {
	writer := c.awaitWriter()
	c.t.Logf("%s copy %d", how, c.copies[writer].command.Process.Pid)
	c.awaitCommitUnderWay()
	return writer
}

// sleepUpTo lets a fault end at a random time.
func (c *campaign) sleepUpTo(longest time.Duration) {
	time.Sleep(time.Duration(c.random.Int64N(int64(longest))))
}

func (c *campaign) killCopy() {
	i := c.awaitBusyWriter("kill")
	c.copies[i].kill()
	c.startCopy(i)
}

func (c *campaign) stopCopy() {
	i := c.awaitBusyWriter("stop")
	c.copies[i].stop()
	c.startCopy(i)
}

// pauseCopy lets a copy go on with its commit after the other has stored the same rows.
func (c *campaign) pauseCopy() {
	i := c.awaitBusyWriter("pause")
	c.copies[i].signal(syscall.SIGSTOP)
	c.awaitProgress()
	c.sleepUpTo(2 * time.Second)
	c.copies[i].signal(syscall.SIGCONT)
}

func (c *campaign) pauseBroker() {
	node := 1 + c.random.IntN(campaignBrokers)
	c.t.Logf("pause broker %d", node)

	pid := c.cluster.Pid(node)
	if pid == 0 {
		c.t.Fatalf("broker %d has exited", node)
	}
	must(c.t, syscall.Kill(pid, syscall.SIGSTOP))
	c.sleepUpTo(8 * time.Second)
	must(c.t, syscall.Kill(pid, syscall.SIGCONT))
}

func (c *campaign) killAllBrokers() { c.killBrokers(1, 2, 3) }

func (c *campaign) killBroker() { c.killBrokers(1 + c.random.IntN(campaignBrokers)) }

func (c *campaign) killBrokers(nodes ...int) {
	c.t.Logf("kill the brokers %v", nodes)
	for _, node := range nodes {
		must(c.t, c.cluster.Kill(node))
	}

	c.sleepUpTo(3 * time.Second)
	must(c.t, c.cluster.Start(c.t.Context()))
}
