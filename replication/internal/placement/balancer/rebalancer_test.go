package balancer_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// TestGrowFromOne: a cluster of one broker becomes one of four while it is written to. Its
// internal topic gets three replicas and each new broker its share, by themselves;
// everything acknowledged stays, also when the leader dies.
func TestGrowFromOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		c.Nodes[0].Stop()
		c.Rebalance = policies.Rebalance{Fill: true, InternalFactor: 3, Quiet: 200 * time.Millisecond, Bytes: 1}
		c.Nodes[0].Start()
		c.AwaitReady()
		internal := c.CreateOn("__internal", 1)
		var topics []*metadata.Topic
		for i := range 8 {
			topics = append(topics, c.CreateOn(fmt.Sprint("t", i), 1))
			c.Produce(topics[i], 0, 0)
		}
		count := uint64(0)
		produce := func() { c.Produce(internal, 0, count); count++ }
		for range 3 {
			produce()
			c.Join()
		}
		testutil.Eventually(t, "the internal topic to have three replicas, and all brokers their share", func() bool {
			produce()
			view := c.Nodes[0].Host.Meta.View()
			now, _ := view.Topic(internal.ID)
			filled := !slices.ContainsFunc(slices.Collect(view.Brokers()), func(b *metadata.Broker) bool { return !b.Filled })
			return len(now.Partitions[0].Replicas) == 3 && now.Partitions[0].IsSettled() && filled
		})
		view := c.Nodes[0].Host.Meta.View()
		for node, count := range view.ReplicaCounts() {
			if count < 2 || count > 4 { // 11 replicas
				t.Errorf("broker %d has %d replicas", node, count)
			}
		}
		for _, topic := range topics {
			if p := c.Leader(topic, 0); p.Log().HighWatermark() != 1 {
				t.Errorf("%s ends at %d", topic.Name, p.Log().HighWatermark())
			}
		}
		now, _ := view.Topic(internal.ID)
		c.Nodes[now.Partitions[0].Replicas[0].Node-1].Stop()
		produce()
		there := slices.Sorted(maps.Values(testutil.Values(t, c.Leader(internal, 0).Log())))
		if there = slices.Compact(there); uint64(len(there)) != count {
			t.Errorf("%d values were acknowledged, %d are there", count, len(there))
		}
	})
}

// TestSizeOfALog: any node learns it, and what it does not learn counts as was said.
func TestSizeOfALog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 2)
		topic := c.CreateOn("t", 2)
		c.Produce(topic, 0, 1)
		want := c.Leader(topic, 0).Log().Size()
		for _, n := range c.Nodes {
			testutil.Eventually(t, "the size", func() bool {
				return n.Host.Rebalancer.LogSize(t.Context(), transport.GroupID{Topic: topic.ID}, 77) == want
			})
		}
		if got := c.Nodes[0].Host.Rebalancer.LogSize(t.Context(), transport.GroupID{Topic: segment.NewTopicID()}, 77); got != 77 {
			t.Errorf("the log of a topic that is not there has %d bytes", got)
		}
		if _, err := raftutil.DecodeGroup(make([]byte, raftutil.GroupSize-1)); err == nil {
			t.Error("a short request was read")
		}
	})
}
