package host_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// TestDurabilityOfATopic: each node follows the topic's configuration, both ways; and the
// only replica of a partition, which no peer can bring up to date, comes back by itself.
func TestDurabilityOfATopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		n.Stop()
		c.Policy = func(topic *metadata.Topic) policies.Topic {
			policy := policies.Topic{SegmentBytes: 1 << 20}
			if topic.Configs["millrace.durability"] == "replicated" {
				policy.FlushInterval = time.Hour
			}
			return policy
		}
		n.Start()
		c.AwaitReady()
		topic := c.Create("orders", 1)
		alter := func(value string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			_, _, err := n.Host.Meta.Change(ctx, &metadata.AlterTopicConfigs{ID: topic.ID, Set: map[string]string{"millrace.durability": value}})
			testutil.Must(t, err)
		}
		restart := func() map[segment.Offset]uint64 {
			t.Helper()
			n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
			n.Stop()
			n.Start()
			p := c.Leader(topic, 0)
			testutil.Eventually(t, "the end of the probation", func() bool { return !replica.Inspect(p).OnProbation() })
			return testutil.Values(t, p.Log())
		}
		c.Produce(topic, 0, 1)
		alter("replicated")
		testutil.Eventually(t, "an append that is not synced", func() bool {
			trace := n.FS.Trace()
			c.Produce(topic, 0, 2)
			trace.Stop()
			return trace.Count(crashfs.OpSync, ".log") == 0
		})
		if found := restart(); found[0] != 1 || !n.Logs.Has("may be lost") {
			t.Errorf("after a power cut: %v", found)
		}
		c.Produce(topic, 0, 3)
		alter("fsync")
		var last segment.Offset
		testutil.Eventually(t, "an append that is synced", func() bool {
			trace := n.FS.Trace()
			last = c.Produce(topic, 0, 4)
			trace.Stop()
			return trace.Count(crashfs.OpSync, ".log") > 0
		})
		if found := restart(); len(found) != int(last)+1 || found[last] != 4 {
			t.Errorf("%d records after a power cut, acknowledged up to %d", len(found), last)
		}
	})
}

// TestFlushOfALostReplica: a flush that fails because the directory was removed ends the
// replica, not the broker.
func TestFlushOfALostReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		n.Stop()
		c.Policy = func(topic *metadata.Topic) policies.Topic {
			policy := policies.Topic{SegmentBytes: 1 << 20}
			if topic.Configs["millrace.durability"] != "fsync" {
				policy.FlushInterval = time.Hour
			}
			return policy
		}
		n.Start()
		c.AwaitReady()
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		testutil.Must(t, n.FS.RemoveAll(n.ReplicaDir(topic, 0)))
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		_, _, err := n.Host.Meta.Change(ctx, &metadata.AlterTopicConfigs{ID: topic.ID, Set: map[string]string{"millrace.durability": "fsync"}})
		testutil.Must(t, err)
		testutil.Eventually(t, "the end of the replica", func() bool { return n.Host.ReplicaFailed(topic.ID, 0) != nil })
		if n.Logs.Has("storage failed") {
			t.Error("the broker stops for a folder that was removed")
		}
	})
}
