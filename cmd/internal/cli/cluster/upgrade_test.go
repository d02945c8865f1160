package cluster

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// TestUpgradeStatusOfMixedClusters shows what is made of the reports of three brokers. Package
// compat gets such reports from real ones.
func TestUpgradeStatusOfMixedClusters(t *testing.T) {
	old := &tags.BrokerStatus{Version: probe.FirstRelease, Level: 1, TargetLevel: 1, MaxLevel: 1}
	const newest = int(metadata.NewestLevel)
	// upgraded is the report of a new broker, which knows broker 3 with that highest level.
	upgraded := func(level, target, ofThird int) *tags.BrokerStatus {
		return &tags.BrokerStatus{Version: "v0.2.0", Level: level, TargetLevel: target, MaxLevel: newest, Brokers: []tags.Peer{
			{Node: 1, Version: "v0.2.0", MaxLevel: newest, Confirmed: true}, {Node: 2, Version: "v0.2.0", MaxLevel: newest, Confirmed: true},
			{Node: 3, Version: fmt.Sprintf("v0.%d.0", min(ofThird, 2)), MaxLevel: ofThird}}}
	}
	var page bytes.Buffer
	for _, tt := range []struct {
		name    string
		reports [3]*tags.BrokerStatus
	}{
		{"all run 0.1.0, and one is away", [3]*tags.BrokerStatus{old, nil, old}},
		{"broker 2 went back and has not registered yet", [3]*tags.BrokerStatus{upgraded(1, 1, newest), old, upgraded(1, 1, newest)}},
		{"an old broker is away", [3]*tags.BrokerStatus{upgraded(1, 1, 1), upgraded(1, 1, 1), nil}},
		{"a new broker is away", [3]*tags.BrokerStatus{upgraded(1, 1, newest), upgraded(1, 1, newest), nil}},
		{"only broker 2 knows that finalizing has begun", [3]*tags.BrokerStatus{upgraded(1, 1, newest), upgraded(1, newest, newest), upgraded(1, 1, newest)}},
		{"finalizing waits for a broker that is away", [3]*tags.BrokerStatus{upgraded(1, newest, newest), upgraded(1, newest, newest), nil}},
		{"broker 1 lags, and broker 3 is away", [3]*tags.BrokerStatus{upgraded(1, newest, newest), upgraded(newest, newest, newest), nil}},
	} {
		status := summarizeUpgrade(map[int32]*tags.BrokerStatus{1: tt.reports[0], 2: tt.reports[1], 3: tt.reports[2]})
		fmt.Fprintf(&page, "# %s: %s\n", tt.name, status.State)
		status.write(&page)
		if status.State == upgradeRolling {
			fmt.Fprintln(&page, "finalize:", status.notReady())
		}
		fmt.Fprintln(&page)
	}
	clitest.Golden(t, "cluster-upgrade-mixed.text", app.ExitOK, page.String(), "")
}
