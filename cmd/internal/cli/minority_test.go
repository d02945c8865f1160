package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// TestOneOfThreeLeft: a cluster without a majority is one state, and so has one exit
// code, whichever command meets it, and no command takes much longer than it may.
func TestOneOfThreeLeft(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3), millracetest.Setting("group.initial.rebalance.delay.ms", "0"))
	environ := []string{"MILLRACE_BROKERS=" + strings.Join(cluster.Addrs(), ",")}
	for _, args := range [][]string{
		{"topic", "create", "t", "-p", "3", "-r", "3"},
		{"produce", "t"},
		{"consume", "t", "-g", "g", "-e"},
		{"cluster", "health", "--exit-when-healthy"}, // so that the third knows the topic
	} {
		if o := runIn(t, t.Context(), environ, "x\n", args...); o.code != 0 {
			t.Fatal(o.err)
		}
	}
	cluster.Kill(1)
	cluster.Kill(2)
	const timeout = time.Second
	for _, args := range [][]string{
		{"produce", "t"}, {"topic", "create", "u"}, {"topic", "delete", "t", "-y"}, {"consume", "t", "-e"}, {"consume", "t", "-g", "g", "-e"},
		{"group", "describe", "g"}, {"group", "seek", "g", "--to", "start", "-y"}, {"group", "delete", "g", "-y"},
	} {
		begin := time.Now()
		o := runIn(t, t.Context(), environ, "x\n", append(args, "--timeout", timeout.String())...)
		took := time.Since(begin)
		if o.code != app.ExitUnreachable || took > timeout+8*time.Second { // the client's own closing would take ten
			t.Errorf("millrace %s: exit %d after %s:\n%s", strings.Join(args, " "), o.code, took, o.err)
		}
	}
	// What moves data may take its time, but not what only asks; nor is it the brokers' number
	// that is in the way.
	for _, args := range [][]string{{"cluster", "balance", "--dry-run"}, {"cluster", "decommission", "1", "--dry-run", "--timeout", "1s"}} {
		begin := time.Now()
		o := runIn(t, t.Context(), environ, "", args...)
		if took := time.Since(begin); o.code != app.ExitUnreachable || took > 14*time.Second || strings.Contains(o.err, "cannot be emptied") {
			t.Errorf("millrace %s: exit %d after %s:\n%s", strings.Join(args, " "), o.code, took, o.err)
		}
	}
	// Who asks how the cluster is is told by the one that is left.
	for _, row := range []struct {
		args []string
		code int
		want string
	}{{[]string{"cluster", "health"}, app.ExitError, "not healthy\n"}, {[]string{"cluster", "partitions", "--offline"}, app.ExitOK, "\nt "}} {
		if o := runIn(t, t.Context(), environ, "", row.args...); o.code != row.code || !strings.Contains(o.out, row.want) {
			t.Errorf("millrace %s: exit %d\n%s%s", strings.Join(row.args, " "), o.code, o.out, o.err)
		}
	}
}

// TestBrokersThatAreMissed: produce says which loss keeps it waiting.
func TestBrokersThatAreMissed(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	do := func(args ...string) outcome {
		return runIn(t, t.Context(), []string{"MILLRACE_BROKERS=" + cluster.Addrs()[0]}, "x\n", args...)
	}
	do("topic", "create", "all", "-r", "3", "-c", "min.insync.replicas=3").expect(t, app.ExitOK)
	cluster.Stop(3)
	var o outcome
	clitest.PollUntil(t, func() bool { // the leader takes a moment to miss the stopped replica
		o = do("produce", "all", "--timeout", "500ms")
		return strings.Contains(o.err, "NOT_ENOUGH_REPLICAS")
	})
	o.expect(t, app.ExitUnreachable, "hint: too few replicas are up for the topic's min.insync.replicas")
}
