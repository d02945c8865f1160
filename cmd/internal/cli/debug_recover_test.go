package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server"
)

// TestRecoverReports holds what an operator is shown in each state, and what is missing
// then on the command line.
func TestRecoverReports(t *testing.T) {
	runs := func(node metadata.NodeID, end segment.Offset) replication.ReplicaState {
		return replication.ReplicaState{Node: node, Up: true, Known: true, LastTerm: 3, LastIndex: segment.Index(end) + 4, Start: 100, End: end, HighWatermark: 870}
	}
	silent := func(node metadata.NodeID) replication.ReplicaState {
		return replication.ReplicaState{Node: node, Failure: "the broker does not answer"}
	}
	for name, row := range map[string]struct {
		options debugRecoverOptions
		report  server.RecoverReport
	}{
		"gone": {debugRecoverOptions{from: -1, accept: true},
			server.RecoverReport{Leader: -1, Best: 1, Replicas: []replication.ReplicaState{runs(1, 900), silent(2), silent(3)}, MayRun: []int32{2, 3}}},
		"vouched": {debugRecoverOptions{from: -1, gone: []int32{2, 3}},
			server.RecoverReport{Leader: -1, Best: 1, Replicas: []replication.ReplicaState{runs(1, 900), silent(2), silent(3)}, MayRun: []int32{2, 3}}},
		"shorter": {debugRecoverOptions{from: 2, gone: []int32{3}},
			server.RecoverReport{Leader: -1, Best: 1, Replicas: []replication.ReplicaState{runs(1, 900), runs(2, 880), silent(3)}, MayRun: []int32{3}}},
		"nothing": {debugRecoverOptions{from: -1, accept: true},
			server.RecoverReport{Leader: -1, Best: -1, Replicas: []replication.ReplicaState{{Node: 1, Up: true, Missing: true, Failure: replication.ErrLostReplica.Error()}}}},
		"stopped": {debugRecoverOptions{from: -1, accept: true},
			server.RecoverReport{Leader: -1, Best: -1, Replicas: []replication.ReplicaState{silent(2)}, MayRun: []int32{2}}},
		"waits": {debugRecoverOptions{from: -1, accept: true},
			server.RecoverReport{Leader: -1, Best: -1, Recovering: true, Waiting: []int32{3}, MayRun: []int32{3},
				Replicas: []replication.ReplicaState{{Node: 1, Up: true, Failure: replication.ErrBeingRecovered.Error()}, silent(3)}}},
	} {
		for _, format := range []string{"text", "json"} {
			var page, errors bytes.Buffer
			a := &app.App{Environment: app.Environment{Out: &page, Err: &errors}, Format: format}
			o := row.options
			o.app, o.topic, o.partition = a, "orders", 3
			out := o.output(&row.report)
			if err := a.Print(out, func(w io.Writer) { o.write(w, out) }); err != nil {
				t.Fatal(err)
			}
			code := a.Report(t.Context(), o.check(out))
			clitest.Golden(t, "debug-recover-"+name+"."+format, code, page.String(), errors.String())
		}
	}
}

func TestRecoverPartition(t *testing.T) {
	cluster := millracetest.Start(t, millracetest.Nodes(5))
	environ := []string{"MILLRACE_BROKERS=" + strings.Join(cluster.Addrs(), ",")}
	do := func(in string, args ...string) outcome {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		return runIn(t, ctx, environ, in, append(args, "--timeout", "30s")...)
	}
	report := func() (out debugRecoverOutput) {
		t.Helper()
		o := do("", "debug", "recover-partition", "t", "0", "--dry-run", "--format", "json")
		if err := json.Unmarshal([]byte(o.out), &out); o.code != 0 || err != nil {
			t.Fatalf("exit %d, %v\n%s%s", o.code, err, o.out, o.err)
		}
		return out
	}
	for _, args := range [][]string{{"topic", "create", "t", "-p", "1", "-r", "3"}, {"cluster", "health", "--exit-when-healthy"}, {"produce", "t"}} {
		if o := do("one\ntwo\n", args...); o.code != 0 {
			t.Fatalf("%v: exit %d\n%s%s", args, o.code, o.out, o.err)
		}
	}
	var lost []string
	survivor := int32(report().Replicas[0].Node)
	clitest.PollUntil(t, func() bool { return report().Replicas[0].End == 2 })
	for _, r := range report().Replicas[1:] {
		cluster.Kill(int(r.Node))
		lost = append(lost, fmt.Sprint(r.Node))
	}
	clitest.PollUntil(t, func() bool { out := report(); return out.Leader < 0 && len(out.MayRun) == 2 && out.Take == survivor })
	gone := "--gone=" + strings.Join(lost, ",")
	for _, args := range [][]string{nil, {"--accept-data-loss"}, {gone}, {gone, "--accept-data-loss", "--from", "99"}, {"--from", "99", "--dry-run"}} {
		o := do("", append([]string{"debug", "recover-partition", "t", "0"}, args...)...)
		if o.code != app.ExitUsage {
			t.Errorf("%v: exit %d\n%s%s", args, o.code, o.out, o.err)
		}
	}
	if out := report(); out.Leader >= 0 || len(out.Waiting) > 0 {
		t.Fatalf("recovered without consent: %+v", out)
	}
	o := do("", "debug", "recover-partition", "t", "0", gone, "--accept-data-loss")
	if want := fmt.Sprintf("t/0 goes on with what broker %d had, up to offset 2; it leads in epoch ", survivor); o.code != 0 || !strings.HasPrefix(o.out, want) {
		t.Fatalf("exit %d\n%s%s", o.code, o.out, o.err)
	}
	if o := do("three\n", "produce", "t"); o.code != 0 {
		t.Fatalf("exit %d\n%s", o.code, o.err)
	}
	if o := do("", "consume", "t", "-e"); o.out != "one\ntwo\nthree\n" {
		t.Errorf("exit %d\n%s%s", o.code, o.out, o.err)
	}
	for _, r := range report().Replicas[1:] {
		cluster.Restart(int(r.Node))
	}
	if o := do("", "cluster", "health", "--exit-when-healthy"); o.code != 0 {
		t.Errorf("exit %d\n%s%s", o.code, o.out, o.err)
	}
}

// TestRecoverPromisesNoLostLog: a dry run does not go on with a log that is not there.
func TestRecoverPromisesNoLostLog(t *testing.T) {
	whole := replication.ReplicaState{Node: 1, Up: true, Known: true, LastIndex: 9, End: 5}
	for _, lost := range []replication.ReplicaState{{Node: 2, Up: true, Missing: true}, {Node: 2, Up: true, OtherDisk: true}} {
		for from, replicas := range map[int32][]replication.ReplicaState{-1: {lost}, 2: {whole, lost}} {
			var page strings.Builder
			o := debugRecoverOptions{from: from}
			o.write(&page, o.output(&server.RecoverReport{Leader: -1, Best: -1, Replicas: replicas}))
			if strings.Contains(page.String(), "would go on") || strings.Contains(page.String(), "deleted") != (from < 0) {
				t.Errorf("--from %d of %+v:\n%s", from, replicas, &page)
			}
		}
	}
}
