package configs

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

func TestEditGroup(t *testing.T) {
	broker, err := NewBroker(map[string]string{"group.consumer.min.session.timeout.ms": "1000"})
	if err != nil {
		t.Fatal(err)
	}
	for edit, want := range map[string]string{
		"consumer.session.timeout.ms= 6000":     "map[consumer.session.timeout.ms:6000] <nil>",
		"consumer.session.timeout.ms=5000":      "must be greater than consumer.heartbeat.interval.ms=5000",
		"consumer.session.timeout.ms=1800001":   "want a number from 1000 to 1800000",
		"consumer.session.timeout.ms=soon":      "want a whole number",
		"consumer.heartbeat.interval.ms=499":    "another group.consumer.min.heartbeat.interval.ms",
		"consumer.sesion.timeout.ms=50000":      "consumer.session.timeout.ms",
		"share.delivery.count.limit=0":          "from 1 to 10000,",
		"share.delivery.count.limit=20":         "<nil>",
		"share.session.timeout.ms=10000":        "<nil>",
		protocol.LetterTopicKey + "=mails.dead": "<nil>",
		"share.record.lock.duration.ms=100000":  "<nil>",
	} {
		name, value, _ := strings.Cut(edit, "=")
		if got := fmt.Sprint(broker.EditGroup(nil, []Edit{{Name: name, Value: &value}}, false)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", edit, got, want)
		}
	}
}

func TestGroupSettingsFollowTheMetadata(t *testing.T) {
	broker, err := NewBroker(map[string]string{"group.consumer.session.timeout.ms": "3000"})
	if err != nil {
		t.Fatal(err)
	}
	state := stateWithGroup(t, "slow", map[string]string{protocol.SessionTimeoutKey: "50000"})
	live := NewLive(1, broker, state.View)
	for group, want := range map[string]GroupSettings{"slow": {50 * time.Second, 5 * time.Second}, "other": {3 * time.Second, time.Second}} {
		if got := live.Group(group); got != want {
			t.Errorf("%s: got %v, want %v", group, got, want)
		}
	}
	for _, d := range broker.DescribeGroup(state.View(), "slow") {
		if own := d.Source == kmsg.ConfigSourceGroupConfig; own != (d.Name == protocol.SessionTimeoutKey) || own && *d.Value != "50000" {
			t.Errorf("%s is %s, from %v", d.Name, *d.Value, d.Source)
		}
	}
}

func TestSafeDefaultsOutlastAnOutageAndYieldToSettings(t *testing.T) {
	t.Parallel()
	type values = map[string]string
	for _, c := range []struct {
		broker, group values
		want          string
	}{
		{nil, values{}, `17m3.75s "dlq.q" true`},
		{nil, values{protocol.BackoffKey: "0", protocol.LetterTopicKey: "", protocol.IsolationKey: "read_uncommitted"}, `0s "" false`},
		{nil, values{protocol.BackoffKey: "60000", protocol.DeliveryLimitKey: "3"}, `3m0s "dlq.q" true`},
		{values{"group.share.delivery.count.limit": "3", letterPrefixKey: "dead-"}, values{}, `750ms "dead-q" true`},
	} {
		broker, err := NewBroker(c.broker)
		if err != nil {
			t.Fatal(err)
		}
		c.group[protocol.QueueDefaultsKey] = protocol.AutoDefaults
		s, lasts := NewLive(1, broker, stateWithGroup(t, "q", c.group).View).ShareGroup("q"), time.Duration(0)
		for retry := range s.DeliveryLimit - 1 {
			lasts += min(s.Backoff<<retry, s.MaxBackoff)
		}
		if got := fmt.Sprintf("%v %q %t", lasts, s.DeadLetterTopic, s.ReadCommitted); got != c.want {
			t.Errorf("%v: got %s", c, got)
		}
	}
}

func stateWithGroup(t *testing.T, group string, set map[string]string) *metadata.State {
	state := metadata.NewState()
	for i, cmd := range []metadata.Command{&metadata.SetLevel{Level: metadata.MinLevel}, &metadata.ReplaceGroupConfigs{Group: group, Configs: set}} {
		command, err := state.View().EncodeCommand(metadata.Origin{}, cmd)
		if err == nil {
			_, err = state.Apply(uint64(i+1), command)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return state
}

func TestSessionOfTheSDKYieldsToSettings(t *testing.T) {
	t.Parallel()
	type values = map[string]string
	usual := GroupSettings{45 * time.Second, 5 * time.Second}
	for _, c := range []struct {
		broker, group values
		want          GroupSettings
	}{
		{nil, nil, GroupSettings{10 * time.Second, 10 * time.Second / 3}},
		{nil, values{heartbeatIntervalKey: "1000"}, GroupSettings{10 * time.Second, time.Second}},
		{nil, values{heartbeatIntervalKey: "5000"}, usual},
		{nil, values{protocol.SessionTimeoutKey: "45000"}, usual},
		{values{"group." + protocol.SessionTimeoutKey: "45000"}, nil, usual},
		{values{"group.consumer.min.session.timeout.ms": "20000"}, nil, usual},
	} {
		broker, err := NewBroker(c.broker)
		if err != nil {
			t.Fatal(err)
		}
		if got := NewLive(1, broker, stateWithGroup(t, "g", c.group).View).GroupForSDK("g"); got != c.want {
			t.Errorf("%v: got %v", c, got)
		}
	}
}

func TestTheDefaultsOfAKafkaClientsQueueNeedTheirLevel(t *testing.T) {
	t.Parallel()
	view := metadata.NewState().View()

	err := CheckGroupLevel(view, nil, map[string]string{protocol.QueueDefaultsKey: protocol.AutoKafkaDefaults})
	if err == nil || !strings.Contains(err.Error(), protocol.AutoKafkaDefaults) {
		t.Errorf("got %v, want that the value needs a higher level", err)
	}
}
