package host_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// slowCluster is three nodes with the default timeouts, of which some have slow disks.
type slowCluster struct {
	*hosttest.Cluster
	syncTime time.Duration
}

// slowDown makes each sync of the nodes take syncTime.
func (c slowCluster) slowDown(nodes []*hosttest.Node) {
	delay := func(op crashfs.Op, path string, d time.Duration) crashfs.Fault {
		return crashfs.Fault{Op: op, PathEnds: path, Repeat: true, Do: func() { time.Sleep(d) }}
	}
	for _, n := range nodes {
		n.FS.Inject(delay(crashfs.OpSync, "raft.model", 2*c.syncTime)) // The real store syncs twice.
		n.FS.Inject(delay(crashfs.OpSync, "", c.syncTime))
		n.FS.Inject(delay(crashfs.OpSyncDir, "", c.syncTime))
	}
}

// stopAll stops the nodes that run.
func (c slowCluster) stopAll() {
	for _, n := range c.Nodes {
		n.Stop()
	}
}

// startAll starts all nodes at once. They measure their disks, as brokers do.
func (c slowCluster) startAll() {
	var starts sync.WaitGroup
	for _, n := range c.Nodes {
		starts.Go(func() {
			err := n.TryStart(func(config *host.Config) {
				config.Responses = func(*metadata.View) policies.Responses { return policies.Responses{AvoidImpaired: true} }
			})
			if err != nil {
				c.Error(err)
			}
		})
	}
	starts.Wait()
}

// await waits until done is true. The limit has room for many elections that are split by chance.
func (c slowCluster) await(what string, done func() bool) {
	c.Helper()
	deadline := time.Now().Add(time.Minute + 300*c.syncTime)
	for !done() {
		if time.Now().After(deadline) {
			c.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// changes reports whether a change of the metadata succeeds.
func (c slowCluster) changes() bool {
	ctx, cancel := context.WithTimeout(c.Context(), 20*c.syncTime)
	defer cancel()

	n := c.Running()
	_, _, err := n.Host.Meta.Change(ctx, &metadata.ConfirmDelete{Node: n.ID})
	return err == nil
}

// appends reports whether a topic has a leader that acknowledges a record.
func (c slowCluster) appends(topic *metadata.Topic) bool {
	ctx, cancel := context.WithTimeout(c.Context(), 20*c.syncTime)
	defer cancel()

	for _, n := range c.Nodes {
		if n.Host == nil {
			continue
		}
		if p, runs := n.Host.Partition(topic.ID, 0); runs && p.Leadership().Ready {
			_, err := testutil.Await(ctx, p.Propose(ctx, testutil.Batch(-1, -1, -1, 0), replica.Guard{}))
			return err == nil
		}
	}
	return false
}

// requireWork waits until the metadata and a topic have leaders that take several writes in a row.
func (c slowCluster) requireWork(topic *metadata.Topic, when string) {
	c.Helper()
	c.await("changes of the metadata "+when, threeInARow(c.changes))
	c.await("acknowledgements "+when, threeInARow(func() bool { return c.appends(topic) }))
}

// threeInARow returns the condition that three tries of a write succeed.
func threeInARow(write func() bool) func() bool {
	return func() bool {
		for range 3 {
			if !write() {
				return false
			}
		}
		return true
	}
}

// degraded returns the brokers whose slow disks a running node names, without calling the cluster unhealthy.
func (c slowCluster) degraded() (brokers []int32) {
	for _, w := range c.Running().Host.Warnings() {
		if w.Name == tags.DegradedWarning && w.Remedy.Cause == tags.CauseSlowDisk && !w.ClearsHealthy() {
			brokers = append(brokers, *w.About)
		}
	}
	return brokers
}

// With slow disks on most brokers, the cluster is slow but has leaders, and names the disks.
func TestSlowDisks(t *testing.T) {
	for syncTime, slow := range map[time.Duration][]int32{400 * time.Millisecond: {1, 2}, 2 * time.Second: {1, 2, 3}} {
		t.Run(fmt.Sprint(syncTime), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := slowCluster{hosttest.NewWithTimings(t, 3, raftutil.Timings{}), syncTime}
				c.stopAll()
				c.startAll()
				c.AwaitReady()
				topic := c.CreateOn("orders", 1, 2, 3)

				c.slowDown(c.Nodes[:len(slow)])
				c.requireWork(topic, "once the disks are slow")
				c.await("the disks to be named", func() bool { return slices.Equal(c.degraded(), slow) })

				victim := max(0, slices.IndexFunc(c.Nodes, func(n *hosttest.Node) bool { return n.Host.Meta.Leads() }))
				cutPower(c.Nodes[victim])
				c.requireWork(topic, "without the metadata's leader")

				c.stopAll()
				c.startAll()
				c.requireWork(topic, "after a restart of all")
			})
		})
	}
}

func TestFoundingOnSlowDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slowCluster{hosttest.NewWithTimings(t, 3, raftutil.Timings{}), 400 * time.Millisecond}
		c.stopAll()
		for _, n := range c.Nodes {
			n.Wipe()
		}

		c.slowDown(c.Nodes)
		c.startAll()
		c.await("three voters", func() bool { return len(c.Nodes[0].Host.Meta.Voters()) == 3 })
		c.await("a change of the metadata", c.changes)
	})
}
