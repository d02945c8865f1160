package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/cli/app/reassign"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/server/admin"
)

// TestOnlyReplicaLost: a partition whose only replica is lost has no leader, whichever broker
// is asked, though the others still name the one that led it.
func TestOnlyReplicaLost(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	do := func(args ...string) outcome {
		t.Helper()
		return runIn(t, t.Context(), []string{"MILLRACE_BROKERS=" + strings.Join(cluster.Addrs(), ",")}, "", args...)
	}
	if o := do("topic", "create", "t", "-p", "1", "-r", "1"); o.code != 0 {
		t.Fatal(o.err)
	}
	var topic struct {
		Partitions []struct {
			Dirs []struct {
				Node int
				Path string
			}
		}
	}
	clitest.PollUntil(t, func() bool {
		return json.Unmarshal([]byte(do("topic", "describe", "t", "--format", "json").out), &topic) == nil && len(topic.Partitions[0].Dirs) == 1
	})
	only := topic.Partitions[0].Dirs[0]
	cluster.Stop(only.Node)
	if err := os.RemoveAll(only.Path); err != nil {
		t.Fatal(err)
	}
	cluster.StartNode(only.Node)
	// Any broker may be the one that is asked: all answers have to be right.
	right := 0
	clitest.PollUntil(t, func() bool {
		var health probe.HealthOutput
		o := do("cluster", "health", "--format", "json")
		if err := json.Unmarshal([]byte(o.out), &health); err != nil || health.Leaderless != 1 || o.code != app.ExitError ||
			!strings.Contains(do("cluster", "partitions", "--offline").out, "\nt ") {
			right = 0
			return false
		}
		right++
		return right == 40
	})
}

// TestOthersWithoutALeader: what is asked of some partitions does not depend on the others,
// and a consumer group reads what there is. Where one without a leader is in the way, it is named.
func TestOthersWithoutALeader(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3), millracetest.Setting("group.initial.rebalance.delay.ms", "0"))
	do := func(args ...string) outcome {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // consume -n waits for ever
		defer cancel()
		return runIn(t, ctx, []string{"MILLRACE_BROKERS=" + strings.Join(cluster.Addrs(), ",")}, "x\n", append(args, "--timeout", "5s")...)
	}
	steps := [][]string{{"topic", "create", "t", "-p", "3", "-r", "1"}, {"consume", "t", "-g", "g", "-e"}}
	for _, p := range []string{"0", "1", "2"} {
		steps = append(steps, []string{"produce", "t", "-p", p})
	}
	for _, args := range steps {
		if o := do(args...); o.code != 0 {
			t.Fatalf("millrace %s: exit %d\n%s", strings.Join(args, " "), o.code, o.err)
		}
	}
	var topic struct {
		Partitions []struct{ Partition, Leader int }
	}
	if err := json.Unmarshal([]byte(do("topic", "describe", "t", "--format", "json").out), &topic); err != nil {
		t.Fatal(err)
	}
	gone, left := strconv.Itoa(topic.Partitions[0].Partition), strconv.Itoa(topic.Partitions[1].Partition)
	cluster.Kill(topic.Partitions[0].Leader)
	clitest.PollUntil(t, func() bool { return strings.Contains(do("cluster", "partitions", "--offline").out, "\nt ") })
	for _, args := range [][]string{
		{"consume", "t", "-p", left, "-e"}, {"consume", "t", "-p", left, "-o", "0:end"}, {"consume", "t", "-p", left, "-o", "@0", "-e"},
		{"topic", "trim", "t", "-p", left, "--offset", "1", "--dry-run"}, {"consume", "t", "-g", "g", "-n", "2"},
	} {
		if o := do(args...); o.code != 0 || o.out == "" || o.err != "" {
			t.Errorf("millrace %s: exit %d\n%s%s", strings.Join(args, " "), o.code, o.out, o.err)
		}
	}
	for _, args := range [][]string{{"consume", "t", "-p", gone, "-e"}, {"consume", "t", "-e"}} {
		if o := do(args...); o.code != app.ExitUnreachable || !strings.Contains(o.err, `topic "t" partition `+gone) {
			t.Errorf("millrace %s: exit %d\n%s", strings.Join(args, " "), o.code, o.err)
		}
	}

	// On its way to another broker, it is still where it was, and nowhere else.
	from := topic.Partitions[0].Leader
	held := func() int {
		var out clusterBrokersOutput
		if err := json.Unmarshal([]byte(do("cluster", "brokers", "--format", "json").out), &out); err != nil {
			t.Fatal(err)
		}
		return out.Brokers[from-1].Replicas
	}
	before := held()
	var errOut strings.Builder
	move := admin.Move{Topic: "t", Partition: int32(topic.Partitions[0].Partition), From: []int32{int32(from)}, To: []int32{int32(topic.Partitions[1].Leader)}}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	m := reassign.AddFlags(&app.App{Environment: app.Environment{Err: &errOut}}, &cobra.Command{}, new(bool))
	err := app.Service(cluster.Client()).Move(ctx, []admin.Move{move}, admin.MoveOptions{
		Blocked: m.MoveOptions(ctx, nil, "move").Blocked, Progress: func(admin.MoveProgress) { interrupt() },
	})
	if !errors.As(err, new(*admin.IncompleteError)) ||
		errOut.String() != "note: 1 partition without a leader cannot move before one is there, such as t/"+gone+"\n" {
		t.Errorf("%v: %s", err, errOut.String())
	}
	replicas := fmt.Sprintf("%d,%d", topic.Partitions[1].Leader, from)
	clitest.PollUntil(t, func() bool { return strings.Contains(do("cluster", "partitions", "--offline").out, " "+replicas+" ") })
	if after := held(); after != before {
		t.Errorf("broker %d has %d replicas, before the move %d", from, after, before)
	}
}
