package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/watch"
)

// watchRounds watches a command whose rounds end with these errors, and then interrupts it.
func watchRounds(t *testing.T, format string, rounds ...error) outcome {
	t.Helper()
	var out, errOut strings.Builder
	a := &app.App{
		Environment: app.Environment{Out: &out, Err: &errOut, Now: func() time.Time { return time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC) }},
		Brokers:     []string{brokerAddress}, Format: format, Timeout: time.Hour, Command: "millrace look",
	}
	c := &cobra.Command{}
	w := watch.AddFlags(a, c)
	check(t, c.ParseFlags([]string{"--watch", "--interval=100ms"}))
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	n := 0
	err := w.Request(ctx, func(context.Context, *client.Client) error {
		if a.Left != a.Timeout {
			t.Errorf("a round has only %s", a.Left)
		}
		if n++; n > len(rounds) {
			cancel(app.ErrInterrupted)
			return ctx.Err()
		}
		if err := rounds[n-1]; err != nil && !errors.As(err, new(*app.Silent)) {
			return err
		}
		a.Notef("the same")
		check(t, a.Print(map[string]int{"round": n}, func(w io.Writer) { fmt.Fprintln(w, "round", n) }))
		return rounds[n-1]
	})
	code := a.Report(ctx, err)
	return outcome{code, out.String(), errOut.String()}
}

func TestAWatchAppendsAndOutlivesTheCluster(t *testing.T) {
	const at = "2026-11-24T12:00:00Z"
	for format, want := range map[string]string{
		"text": "T\nround 1\n\nT\nround 2\n\nT\n\nT\nround 4\n",
		"json": `{"time":"T","round":1}` + "\n" + `{"time":"T","round":2}` + "\n" + `{"time":"T","round":4}` + "\n",
		"yaml": "---\ntime: \"T\"\nround: 1\n---\ntime: \"T\"\nround: 2\n---\ntime: \"T\"\nround: 4\n",
	} {
		o := watchRounds(t, format, nil, &app.Silent{Code: app.ExitError}, client.ErrUnreachable, nil)
		if got := strings.ReplaceAll(o.out, at, "T"); got != want || o.code != app.ExitInterrupted {
			t.Errorf("%s: exit %d, output:\n%s", format, o.code, got)
		}
		if !regexp.MustCompile(`\Anote: the same\n(error: .*\nhint: .*|{"error":{"code":"UNREACHABLE".*)\nnote: the same\n\z`).MatchString(o.err) {
			t.Errorf("%s: standard error:\n%s", format, o.err)
		}
	}
}

func TestAWatchEndsAtWhatCannotPass(t *testing.T) {
	if o := watchRounds(t, "text", app.Usagef("wrong")); o.code != app.ExitUsage || o.out != "" {
		t.Errorf("%+v", o)
	}
	o := run(t, "", "cluster", "health", "-w", "--exit-when-healthy")
	if o.code != app.ExitUsage || !strings.Contains(o.err, "--watch and --exit-when-healthy") {
		t.Errorf("%+v", o)
	}
	for _, args := range []string{"cluster health --interval 1s", "cluster health -w --interval 0", "top --interval 1ms"} {
		if o := run(t, "", strings.Fields(args)...); o.code != app.ExitUsage || !strings.Contains(o.err, "--interval") {
			t.Errorf("%s: %+v", args, o)
		}
	}
	environ := []string{"MILLRACE_BROKERS=" + brokerAddress, "MILLRACE_INTERVAL=5s"}
	if o := runIn(t, t.Context(), environ, "", "cluster", "health"); o.code == app.ExitUsage {
		t.Errorf("an interval for other commands: %+v", o)
	}
}
