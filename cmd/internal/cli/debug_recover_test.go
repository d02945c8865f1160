package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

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
