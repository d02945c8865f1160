package cli

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server"
)

// TestUpgradeGolden finalizes a broker whose data directory is from a release of level 1.
func TestUpgradeGolden(t *testing.T) {
	const free = "127.0.0.1:0"
	config := server.Config{DataDir: t.TempDir(), NodeID: 1, KafkaAddr: free, RPCAddr: free, HTTPAddr: "none"}
	var broker *server.Broker
	for _, config.Version = range []string{metadata.JoinVersion("v0.1.0", 1), "v0.2.0"} {
		var err error
		if broker != nil {
			err = broker.Close()
		}
		if err == nil {
			broker, err = server.Open(t.Context(), config)
		}
		if err == nil {
			err = broker.WaitReady(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	defer broker.Close()
	var story outcome
	do := func(stdin any, line string) outcome {
		o := runIn(t, t.Context(), []string{"MILLRACE_BROKERS=" + broker.KafkaAddr()}, stdin, strings.Fields(line)...)
		story.out += fmt.Sprintf("$ millrace %s\n%s%s[exit %d]\n\n", line, o.err, o.out, o.code)
		return o
	}
	do("", "cluster upgrade status")
	do("", "cluster upgrade status --format json")
	do("", "cluster config set millrace.max.topics=5")
	do("", "consume t -g q --share")
	do("", "cluster upgrade finalize --dry-run")
	do("", "cluster upgrade finalize")
	do(terminal("n\n"), "cluster upgrade finalize")
	do("", "cluster upgrade status --format yaml")
	do(terminal("y\n"), "cluster upgrade finalize")
	do("", "cluster upgrade status")
	do("", "cluster upgrade finalize")
	do("", "cluster upgrade finalize --format json")
	do("", "cluster config set millrace.max.topics=5")
	golden(t, "cluster-upgrade-story.text", story)
}

// TestUpgradeStatusOfMixedClusters shows what is made of the reports of three brokers. Package
// compat gets such reports from real ones.
func TestUpgradeStatusOfMixedClusters(t *testing.T) {
	old := &probe.LevelReport{Version: probe.FirstRelease, Level: 1, TargetLevel: 1, MaxLevel: 1}
	const newest = metadata.NewestLevel
	// upgraded is the report of a new broker, which knows broker 3 with that highest level.
	upgraded := func(level, target, ofThird metadata.Level) *probe.LevelReport {
		return &probe.LevelReport{Version: "v0.2.0", Level: level, TargetLevel: target, MaxLevel: newest, Brokers: []probe.UpgradeBrokerOutput{
			{Node: 1, Version: "v0.2.0", MaxLevel: newest, Confirmed: true}, {Node: 2, Version: "v0.2.0", MaxLevel: newest, Confirmed: true},
			{Node: 3, Version: fmt.Sprintf("v0.%d.0", min(ofThird, 2)), MaxLevel: ofThird}}}
	}
	var page bytes.Buffer
	for _, tt := range []struct {
		name    string
		reports [3]*probe.LevelReport
	}{
		{"all run 0.1.0, and one is away", [3]*probe.LevelReport{old, nil, old}},
		{"broker 2 went back and has not registered yet", [3]*probe.LevelReport{upgraded(1, 1, newest), old, upgraded(1, 1, newest)}},
		{"an old broker is away", [3]*probe.LevelReport{upgraded(1, 1, 1), upgraded(1, 1, 1), nil}},
		{"a new broker is away", [3]*probe.LevelReport{upgraded(1, 1, newest), upgraded(1, 1, newest), nil}},
		{"only broker 2 knows that finalizing has begun", [3]*probe.LevelReport{upgraded(1, 1, newest), upgraded(1, newest, newest), upgraded(1, 1, newest)}},
		{"finalizing waits for a broker that is away", [3]*probe.LevelReport{upgraded(1, newest, newest), upgraded(1, newest, newest), nil}},
		{"broker 1 lags, and broker 3 is away", [3]*probe.LevelReport{upgraded(1, newest, newest), upgraded(newest, newest, newest), nil}},
	} {
		status := summarizeUpgrade(map[int32]*probe.LevelReport{1: tt.reports[0], 2: tt.reports[1], 3: tt.reports[2]})
		fmt.Fprintf(&page, "# %s: %s\n", tt.name, status.State)
		status.write(&page)
		if status.State == upgradeRolling {
			fmt.Fprintln(&page, "finalize:", status.notReady())
		}
		fmt.Fprintln(&page)
	}
	clitest.Golden(t, "cluster-upgrade-mixed.text", app.ExitOK, page.String(), "")
}
