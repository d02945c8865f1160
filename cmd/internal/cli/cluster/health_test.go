package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/admin"
)

func TestHealthTellsIdsFromCounts(t *testing.T) {
	var page strings.Builder
	o := clusterHealthOptions{app: &app.App{Environment: app.Environment{Out: &page}, Format: "text"}}
	if err := o.print(probe.HealthOutput{BrokersDown: []int32{3}}); err != nil || !strings.Contains(page.String(), " 1 (id 3)\n") {
		t.Errorf("%v in:\n%s", err, &page)
	}
}

// TestHintWhenNotHealthy: only brokers that are down can be started.
func TestHintWhenNotHealthy(t *testing.T) {
	o := clusterHealthOptions{app: &app.App{Timeout: time.Second}}
	for want, out := range map[string]probe.HealthOutput{
		"start the brokers": {Leaderless: 1, BrokersDown: []int32{2}}, "cluster partitions --offline": {Leaderless: 1},
		"wait for the load": {Warnings: []probe.HealthWarning{{Name: tags.ScheduleWarning}, {Name: tags.KeyIndexWarning, Hint: "wait for the load"}}},
	} {
		if hint := o.app.HintFor(o.notInTime(t.Context(), out, nil)); !strings.Contains(hint, want) {
			t.Errorf("%+v: %q", out, hint)
		}
	}
}

func TestUpAsksLessThanHealthy(t *testing.T) {
	up := admin.Broker{ID: 0, Up: true}
	for _, c := range []struct {
		name    string
		health  probe.HealthOutput
		brokers []admin.Broker
		want    bool
	}{
		{"a full disk", probe.HealthOutput{DisksFull: []probe.LowDisk{{}}}, []admin.Broker{up}, true},
		{"a decommissioned broker", probe.HealthOutput{BrokersDown: []int32{1}}, []admin.Broker{up, {ID: 1, Drained: true}}, true},
		{"a broker that is down", probe.HealthOutput{BrokersDown: []int32{1}}, []admin.Broker{up, {ID: 1}}, false},
		{"a partition without a leader", probe.HealthOutput{Leaderless: 1}, []admin.Broker{up}, false},
	} {
		if got := isUp(c.health, c.brokers); got != c.want {
			t.Errorf("%s: up is %t, want %t", c.name, got, c.want)
		}
	}
}
