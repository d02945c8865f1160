package configs

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

func TestEditGroup(t *testing.T) {
	broker, err := NewBroker(map[string]string{"group.consumer.min.session.timeout.ms": "1000"})
	if err != nil {
		t.Fatal(err)
	}
	for edit, want := range map[string]string{
		"consumer.session.timeout.ms= 6000":    "map[consumer.session.timeout.ms:6000] <nil>",
		"consumer.session.timeout.ms=5000":     "must be greater than consumer.heartbeat.interval.ms=5000",
		"consumer.session.timeout.ms=60001":    "want a number from 1000 to 60000",
		"consumer.session.timeout.ms=soon":     "want a whole number",
		"consumer.heartbeat.interval.ms=4999":  "another group.consumer.min.heartbeat.interval.ms",
		"consumer.sesion.timeout.ms=50000":     "consumer.session.timeout.ms",
		"share.delivery.count.limit=1":         "from 2 to 10,",
		"share.record.lock.duration.ms=100000": "want a number from 15000 to 60000",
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
	state, set := metadata.NewState(), map[string]string{sessionTimeoutKey: "50000"}
	for i, cmd := range []metadata.Command{&metadata.SetLevel{Level: 3}, &metadata.ReplaceGroupConfigs{Group: "slow", Configs: set}} {
		command, err := state.View().EncodeCommand(metadata.Origin{}, cmd)
		if err == nil {
			_, err = state.Apply(uint64(i+1), command)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	live := NewLive(1, broker, state.View)
	for group, want := range map[string]GroupSettings{"slow": {50 * time.Second, 5 * time.Second}, "other": {3 * time.Second, time.Second}} {
		if got := live.Group(group); got != want {
			t.Errorf("%s: got %v, want %v", group, got, want)
		}
	}
	for _, d := range broker.DescribeGroup(set) {
		if own := d.Source == kmsg.ConfigSourceGroupConfig; own != (d.Name == sessionTimeoutKey) || own && *d.Value != "50000" {
			t.Errorf("%s is %s, from %v", d.Name, *d.Value, d.Source)
		}
	}
}
