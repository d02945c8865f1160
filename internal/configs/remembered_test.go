package configs

import (
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// restart gives a broker another static configuration. It has yet to publish its defaults.
func (c *brokersWith) restart(node metadata.NodeID, set map[string]string) {
	c.Helper()
	static, err := NewBroker(set)
	if err != nil {
		c.Fatal(err)
	}
	c.all[node-1] = NewLive(node, static, c.state.View)
}

// publish commits what each broker has to publish.
func (c *brokersWith) publish() {
	for _, live := range c.all {
		c.apply(&metadata.SetDefaults{Node: live.node, Values: live.Published(c.state.View())})
	}
}

// reset commits what deleting a key for all brokers does to the remembered values.
func (c *brokersWith) reset(key string) {
	for _, cmd := range ResetRemembered(c.state.View(), []Edit{{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}}) {
		c.apply(cmd)
	}
}

// expectValue checks the value of a key that deletes, at every broker.
func (c *brokersWith) expectValue(when, key, want string) {
	c.Helper()
	for _, live := range c.all {
		if got := live.Broker().DeletingDefaults()[key]; got != want {
			c.Errorf("%s, broker %d has %s=%s, want %s", when, live.node, key, got, want)
		}
	}
}

func TestForgottenFlagDeletesNothing(t *testing.T) {
	for key, value := range map[string]string{
		"log.retention.ms":                  "-1",
		"log.cleanup.policy":                "compact",
		"log.cleaner.delete.retention.ms":   "999999999",
		"log.cleaner.min.compaction.lag.ms": "9",
		"producer.id.expiration.ms":         "999999999",
		"transactional.id.expiration.ms":    "999999999",
		keepKey:                             "999999999",
	} {
		t.Run(key, func(t *testing.T) {
			flags := map[string]string{key: value}
			c := startBrokers(t, flags, flags)

			for range 2 {
				c.restart(1, nil)
				c.restart(2, nil)
				c.expectValue("before the brokers publish", key, value)
				c.publish()
				c.expectValue("after they have published", key, value)
			}

			c.reset(key)
			c.publish()
			c.expectValue("after a reset", key, builtInDefaults()[key])
		})
	}
}

func TestValueThatAnEarlierReleaseHasPublishedIsRemembered(t *testing.T) {
	c := startBrokers(t, nil)
	published := maps.Clone(builtInDefaults())
	published["log.retention.ms"] = "2592000000"
	c.apply(&metadata.SetDefaults{Node: 1, Values: published})

	c.restart(1, nil)
	c.expectRetention(30 * 24 * time.Hour)
}

func TestGivenValueReplacesARememberedOne(t *testing.T) {
	c := startBrokers(t, map[string]string{"log.retention.hours": "-1"})
	c.restart(1, nil)
	c.publish()
	c.expectRetention(-1)

	c.restart(1, map[string]string{"log.retention.hours": "720"})
	c.publish()
	c.expectRetention(720 * time.Hour)

	if commands := ResetRemembered(c.state.View(), []Edit{{Name: "log.retention.ms", Op: kmsg.IncrementalAlterConfigOpDelete}}); commands != nil {
		t.Errorf("a reset changes a value that was given: %v", commands[0])
	}
}

func TestValueThatDeletesMoreEndsWithItsFlag(t *testing.T) {
	for key, value := range map[string]string{
		"log.retention.ms":          "1000",
		"log.retention.bytes":       "1000",
		"log.cleanup.policy":        "compact,delete",
		"offsets.retention.minutes": "1",
		protocol.BackupKey:          "false",
	} {
		c := startBrokers(t, map[string]string{key: value})
		c.restart(1, nil)
		c.expectValue("without the flag", key, builtInDefaults()[key])
	}
}

func TestWhetherARetentionIsChosen(t *testing.T) {
	type set = map[string]string
	week, hour := set{"log.retention.hours": "168"}, set{"log.retention.hours": "1"}

	for name, test := range map[string]struct {
		first, second, topic set
		forgetsFlags, want   bool
	}{
		"by nobody":                 {},
		"for the topic":             {topic: set{protocol.RetentionMsKey: "604800000"}, want: true},
		"seven days on both":        {first: week, second: week, want: true},
		"seven days on one":         {first: week, want: true},
		"an hour that is overruled": {first: hour},
		"an hour and seven days":    {first: hour, second: week, want: true},
		"remembered":                {first: set{"log.retention.hours": "720"}, forgetsFlags: true, want: true},
	} {
		c := startBrokers(t, test.first, test.second)
		if test.forgetsFlags {
			c.restart(1, nil)
			c.publish()
		}

		for _, live := range c.all {
			if got := live.Broker().isChosen(protocol.RetentionMsKey, test.topic); got != test.want {
				t.Errorf("%s: at broker %d the retention is chosen: %t, want %t", name, live.node, got, test.want)
			}
		}
	}
}

func TestValueOutlastsItsBroker(t *testing.T) {
	type set = map[string]string
	const key, week = "log.retention.ms", "604800000"
	forever := set{key: "-1"}

	for name, test := range map[string]struct {
		first, second, leaving set
		handedTo               int
		want                   string
	}{
		"only the leaving broker has it":  {leaving: forever, handedTo: 2, want: "-1"},
		"one other was given a value":     {first: set{key: "1000"}, leaving: forever, handedTo: 1, want: "-1"},
		"all others were given a value":   {first: set{key: "1000"}, second: set{key: week}, leaving: forever, want: week},
		"another has it too":              {first: forever, leaving: forever, want: "-1"},
		"the leaving broker deletes more": {leaving: set{key: "1000"}, want: week},
	} {
		t.Run(name, func(t *testing.T) {
			c := startBrokers(t, test.first, test.second, test.leaving)
			commands := HandOver(c.state.View(), 3)
			if len(commands) != test.handedTo {
				t.Errorf("%d brokers are to remember a value, want %d", len(commands), test.handedTo)
			}
			for _, command := range commands {
				c.apply(command)
			}

			c.apply(&metadata.UnregisterBroker{Node: 3, Incarnation: 3})
			c.all = c.all[:2]
			c.publish()
			c.expectValue("without broker 3", key, test.want)

			if test.handedTo > 0 {
				c.reset(key)
				c.expectValue("after a reset", key, week)
			}
		})
	}
}
