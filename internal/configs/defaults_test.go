package configs

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// brokersWith are the brokers of a cluster, and its metadata.
type brokersWith struct {
	*testing.T
	state *metadata.State
	all   []*Live
}

// startBrokers registers a broker for each static configuration, and publishes its defaults.
func startBrokers(t *testing.T, statics ...map[string]string) *brokersWith {
	c := &brokersWith{T: t, state: metadata.NewState()}
	for i, set := range statics {
		static, err := NewBroker(set)
		if err != nil {
			t.Fatal(err)
		}
		node := metadata.NodeID(i + 1)
		c.all = append(c.all, NewLive(node, static, c.state.View))
		c.apply(&metadata.RegisterBroker{Node: node, Incarnation: metadata.Incarnation(node), Session: 1, Version: metadata.CurrentVersion("test")})
	}

	c.apply(&metadata.SetLevel{Level: metadata.MinLevel})
	for _, live := range c.all {
		c.apply(&metadata.SetDefaults{Node: live.node, Values: live.Published(c.state.View())})
		c.apply(&metadata.ConfirmLevel{Node: live.node, Incarnation: metadata.Incarnation(live.node), Level: metadata.MinLevel})
	}
	return c
}

func (c *brokersWith) apply(cmd metadata.Command) {
	c.Helper()
	entry, err := c.state.View().EncodeCommand(metadata.Origin{}, cmd)
	if err != nil {
		c.Fatal(err)
	}
	result, err := c.state.Apply(c.state.View().Index()+1, entry)
	if err != nil || result.Err() != nil {
		c.Fatalf("%T: %v, %v", cmd, err, result.Err())
	}
}

// expectRetention checks the retention of a topic without settings, at each broker in turn.
func (c *brokersWith) expectRetention(want ...time.Duration) {
	c.Helper()
	for i, age := range want {
		if got := c.all[i].Broker().Policy(&metadata.Topic{}).Retention.Age; got != age {
			c.Errorf("broker %d keeps records for %v, want %v", i+1, got, age)
		}
	}
}

func TestValueThatKeepsMostApplies(t *testing.T) {
	type set = map[string]string
	for name, c := range map[string]struct {
		first, second set
		key, want     string
	}{
		"a forgotten flag":  {set{"log.retention.ms": "-1"}, nil, "log.retention.ms", "-1"},
		"a shorter time":    {set{"log.retention.ms": "0"}, nil, "log.retention.ms", "604800000"},
		"other units":       {set{"log.retention.hours": "1"}, set{"log.retention.minutes": "61"}, "log.retention.ms", "3660000"},
		"a size":            {set{"log.retention.bytes": "5"}, set{"log.retention.bytes": "-7"}, "log.retention.bytes", "-1"},
		"one policy of two": {set{"log.cleanup.policy": "delete,compact"}, set{"log.cleanup.policy": "compact"}, "log.cleanup.policy", "compact"},
		"no common policy":  {set{"log.cleanup.policy": "compact"}, nil, "log.cleanup.policy", ""},
		"tombstones":        {set{"log.cleaner.delete.retention.ms": "1"}, nil, "log.cleaner.delete.retention.ms", "86400000"},
		"compaction's lag":  {set{"log.cleaner.min.compaction.lag.ms": "9"}, nil, "log.cleaner.min.compaction.lag.ms", "9"},
		"offsets":           {set{"offsets.retention.minutes": "0"}, set{"offsets.retention.minutes": "5"}, "offsets.retention.minutes", "-1"},
		"producers":         {set{"producer.id.expiration.ms": "1"}, nil, "producer.id.expiration.ms", "86400000"},
		"transactional ids": {set{"transactional.id.expiration.ms": "1"}, nil, "transactional.id.expiration.ms", "604800000"},
		"points":            {set{keepKey: "1000"}, nil, keepKey, "604800000"},
		"backups":           {set{protocol.BackupKey: "false"}, nil, protocol.BackupKey, "true"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := startBrokers(t, c.first, c.second)
			for _, live := range cluster.all {
				if got := live.Broker().DeletingDefaults()[c.key]; got != c.want {
					t.Errorf("broker %d goes by %q, want %q", live.node, got, c.want)
				}
				found := live.Disagreements(cluster.state.View())
				if len(found) != 1 || found[0].Key != c.key {
					t.Errorf("broker %d finds %+v, want only %s", live.node, found, c.key)
				}
			}
		})
	}
}

func TestOtherSpellingsAreNoDisagreement(t *testing.T) {
	c := startBrokers(t,
		map[string]string{"log.retention.hours": "1", "log.retention.bytes": "-5", "log.cleanup.policy": "delete,compact"},
		map[string]string{"log.retention.ms": "3600000", "log.cleanup.policy": "compact, delete"},
	)

	if found := c.all[0].Disagreements(c.state.View()); found != nil {
		t.Errorf("the brokers differ in %+v", found)
	}
}

func TestDisagreementFollowsTheMetadata(t *testing.T) {
	c := startBrokers(t, map[string]string{"log.retention.minutes": "1"}, map[string]string{"log.retention.hours": "1"})
	c.expectRetention(time.Hour, time.Hour)

	own := &metadata.Topic{Configs: map[string]string{protocol.RetentionMsKey: "1000"}}
	if got := c.all[0].Broker().Policy(own).Retention.Age; got != time.Second {
		t.Errorf("a topic with a retention of a second keeps records for %v", got)
	}

	c.apply(&metadata.AlterBrokerConfigs{Node: metadata.EveryBroker, Set: map[string]string{"log.retention.ms": "2000"}})
	c.expectRetention(2*time.Second, 2*time.Second)

	c.apply(&metadata.AlterBrokerConfigs{Node: 2, Set: map[string]string{"log.retention.ms": "1000"}})
	c.expectRetention(2*time.Second, 2*time.Second)

	c.apply(&metadata.AlterBrokerConfigs{Node: metadata.EveryBroker, Remove: []string{"log.retention.ms"}})
	c.apply(&metadata.AlterBrokerConfigs{Node: 2, Remove: []string{"log.retention.ms"}})
	c.apply(&metadata.UnregisterBroker{Node: 2, Incarnation: 2})
	c.expectRetention(time.Minute)
}
