package client_test

import (
	"context"
	"slices"
	"testing"

	"github.com/millrace/millrace/client"
)

// quickHeartbeats makes the members of a consumer group hear of rebalances at once.
func quickHeartbeats(t *testing.T, c *client.Client, group string) {
	t.Helper()
	if err := c.Admin().AlterConfigs(limited(t), client.GroupResource(group), client.SetConfig("consumer.heartbeat.interval.ms", "100")); err != nil {
		t.Fatal(err)
	}
}

func TestConsumerProtocol(t *testing.T) {
	t.Parallel()
	c := open(t, quickGroups)
	topic := newTopic(t, c, 2)
	quickHeartbeats(t, c, topic)
	configs, err := c.Admin().DescribeConfigs(limited(t), client.GroupResource(topic))
	i := slices.IndexFunc(configs, func(c client.Config) bool { return c.Key == "consumer.heartbeat.interval.ms" })
	if i < 0 || configs[i].Value != "100" || configs[i].Source.String() != "group" || client.GroupResource("g").String() != "group g" {
		t.Errorf("%+v, %v", configs, err)
	}

	spread(t, c, topic, 0, 10)
	if got := readAll(t, c, topic, client.Group(topic), client.ConsumerProtocol()); len(got) != 10 || groupOffset(t, c, topic) != 10 {
		t.Errorf("read %q, committed %d", got, groupOffset(t, c, topic))
	}
	for range 2 {
		start(t, c, func(context.Context, *client.Record) error { return nil }, client.Topics(topic), client.Group(topic), client.ConsumerProtocol())
	}
	var g client.GroupInfo
	waitUntil(t, "both members have a partition", func() bool {
		all, _ := c.Admin().Groups(limited(t))
		if i := slices.IndexFunc(all, func(g client.GroupInfo) bool { return g.Name == topic }); i >= 0 {
			g = all[i]
		}
		return g.State == "Stable" && len(g.Members) == 2
	})
	if g.Type != "consumer" || g.Assignor != "uniform" || g.Epoch < 2 || g.AssignmentEpoch != g.Epoch {
		t.Errorf("%+v", g)
	}
	for _, m := range g.Members {
		if m.Epoch != g.Epoch || len(m.Target) != 1 || len(m.Assigned) != 1 || !slices.Equal(m.Target[0].Partitions, m.Assigned[0].Partitions) || !slices.Equal(m.Topics, []string{topic}) {
			t.Errorf("%+v", m)
		}
	}
	if classic, err := c.Admin().Groups(limited(t), groupAt(t, c, topic, 0)); err != nil || classic[0].Type != "classic" {
		t.Errorf("%+v, %v", classic, err)
	}
}
