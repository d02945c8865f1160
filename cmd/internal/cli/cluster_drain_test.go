package cli

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// TestDrainAndUndrain: a drained broker leads nothing and is safe to stop while the
// others are there; while one of them is down it is not, and that is said.
func TestDrainAndUndrain(t *testing.T) {
	cluster := millracetest.Start(t, millracetest.Nodes(3), millracetest.Setting("auto.leader.rebalance.enable", "false"))
	environ := []string{"MILLRACE_BROKERS=" + strings.Join(cluster.Addrs(), ",")}
	do := func(args ...string) outcome {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		return runIn(t, ctx, environ, "", args...)
	}
	drain := func(args ...string) (out clusterDrainOutput, o outcome) {
		t.Helper()
		o = do(append([]string{"cluster", "drain", "--format", "json", "--timeout", "1m"}, args...)...)
		if err := json.Unmarshal([]byte(o.out), &out); err != nil {
			t.Fatalf("exit %d, %v\n%s%s", o.code, err, o.out, o.err)
		}
		return out, o
	}
	brokers := func() []brokerLoadOutput {
		t.Helper()
		var out clusterBrokersOutput
		o := do("cluster", "brokers", "--format", "json")
		if err := json.Unmarshal([]byte(o.out), &out); err != nil {
			t.Fatalf("exit %d, %v\n%s%s", o.code, err, o.out, o.err)
		}
		return out.Brokers
	}
	healthy := func() {
		t.Helper()
		if o := do("cluster", "health", "--exit-when-healthy", "--timeout", "1m"); o.code != 0 {
			t.Fatalf("exit %d\n%s%s", o.code, o.out, o.err)
		}
	}
	if o := do("topic", "create", "t", "-p", "6", "-r", "3"); o.code != 0 {
		t.Fatalf("exit %d\n%s", o.code, o.err)
	}
	healthy()
	if o := do("cluster", "pre-stop", "--node-id", "3"); o.code != 0 {
		t.Errorf("pre-stop in a healthy cluster: exit %d\n%s", o.code, o.err)
	}
	if o := do("cluster", "pre-scale", "4"); o.code != 0 {
		t.Errorf("pre-scale that removes no broker: exit %d\n%s", o.code, o.err)
	}
	if o := do("cluster", "pre-scale", "3", "--if-reachable"); o.code != app.ExitError || !strings.Contains(o.err, "decommission 3") {
		t.Errorf("pre-scale that removes a broker with replicas: exit %d\n%s", o.code, o.err)
	}
	if out, o := drain("2", "--dry-run"); o.code != 0 || !out.DryRun || !out.SafeToStop || brokers()[1].Drained {
		t.Errorf("the dry run: exit %d\n%s%s", o.code, o.out, o.err)
	}
	if out, o := drain("2"); o.code != 0 || out.Leaders != 0 || !out.SafeToStop || !out.MetadataQuorum || len(out.NoQuorum) != 0 {
		t.Errorf("exit %d\n%s%s", o.code, o.out, o.err)
	}
	clitest.PollUntil(t, func() bool { // the broker that is asked may hear of it later
		b := brokers()[1]
		return b.Drained && b.Leaders == 0 && b.Preferred == 2 && b.Replicas == 6
	})
	healthy()
	wantOutcome(t, do("cluster", "drain", "3", "--dry-run"), app.ExitError, "do not stop it", "millrace cluster undrain 2")
	wantOutcome(t, do("cluster", "pre-stop", "--node-id", "3", "--timeout", "1m"), app.ExitOK, "broker 3 can stop")
	clitest.PollUntil(t, func() bool { // a busy machine may be too slow for the hand-over's clocks
		o := do("cluster", "leaders", "--elect", "preferred")
		return o.code == 0 && strings.Contains(o.out, "broker 2 is drained, so others lead")
	})
	if o := do("topic", "create", "u", "-p", "3", "-c", "min.insync.replicas=3"); o.code != 0 || !strings.Contains(o.out, "3 replicas") {
		t.Errorf("a topic that needs it: exit %d\n%s%s", o.code, o.out, o.err)
	}
	healthy()
	if out, o := drain("2"); o.code != app.ExitError || out.SafeToStop || out.Leaders != 0 || len(out.NoQuorum) != 3 {
		t.Errorf("while a write needs all replicas: exit %d\n%s%s", o.code, o.out, o.err)
	}
	if o := do("cluster", "pre-stop", "--node-id", "2"); o.code != app.ExitError || !strings.Contains(o.err, "min.insync.replicas=3") {
		t.Errorf("pre-stop while a write needs all replicas: exit %d\n%s%s", o.code, o.out, o.err)
	}
	do("topic", "alter", "u", "-r", "2", "--dry-run").expect(t, app.ExitError, "asks for 3 copies")
	do("cluster", "move", "u", "--to", "1,3", "--dry-run").expect(t, app.ExitError, "asks for 3 copies")
	do("topic", "alter", "u", "-r", "2", "-c", "min.insync.replicas=2", "--dry-run").expect(t, app.ExitOK)
	if o := do("topic", "delete", "u", "--yes"); o.code != 0 {
		t.Fatalf("exit %d\n%s", o.code, o.err)
	}
	cluster.Stop(2)
	clitest.PollUntil(t, func() bool { return !brokers()[1].Up })
	clitest.PollUntil(t, func() bool { // until then broker 2 may be taken for the controller
		o := do("cluster", "pre-stop", "--node-id", "3", "--timeout", "1s")
		if o.code == 0 {
			t.Fatalf("pre-stop lets the second of three stop:\n%s", o.out)
		}
		return strings.Contains(o.err, "takes no writes without broker 3")
	})
	out, o := drain("3")
	if o.code != app.ExitError || out.SafeToStop || out.MetadataQuorum || len(out.NoQuorum) != 6 || out.Leaders != 0 {
		t.Errorf("the second of three: exit %d\n%s%s", o.code, o.out, o.err)
	}
	if o := do("cluster", "undrain", "2"); o.code != 0 || !strings.HasPrefix(o.out, "broker 2 is drained no more") { // while it is down
		t.Errorf("exit %d\n%s%s", o.code, o.out, o.err)
	}
	cluster.Restart(2)
	healthy()
	if o := do("cluster", "undrain", "3", "--dry-run"); o.code != 0 || !brokers()[2].Drained {
		t.Errorf("the dry run: exit %d\n%s%s", o.code, o.out, o.err)
	}
	if o := do("cluster", "undrain", "3"); o.code != 0 {
		t.Errorf("exit %d\n%s%s", o.code, o.out, o.err)
	}
	clitest.PollUntil(t, func() bool { // a busy machine may be too slow for the hand-over's clocks
		return do("cluster", "leaders", "--elect", "preferred").code == 0 &&
			!slices.ContainsFunc(brokers(), func(b brokerLoadOutput) bool { return b.Drained || b.Leaders != 2 })
	})
}
