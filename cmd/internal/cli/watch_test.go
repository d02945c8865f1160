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
)

// watchRounds watches a command whose rounds end with these errors, and then interrupts it.
func watchRounds(t *testing.T, format string, rounds ...error) outcome {
	t.Helper()
	var out, errOut strings.Builder
	a := &app{
		Environment: Environment{Out: &out, Err: &errOut, Now: func() time.Time { return time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC) }},
		brokers:     []string{brokerAddress}, format: format, timeout: time.Hour, command: "millrace look",
	}
	c := &cobra.Command{}
	w := addWatch(a, c)
	check(t, c.ParseFlags([]string{"--watch", "--interval=100ms"}))
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	n := 0
	err := w.request(ctx, func(context.Context, *client.Client) error {
		if a.left != a.timeout {
			t.Errorf("a round has only %s", a.left)
		}
		if n++; n > len(rounds) {
			cancel(errInterrupted)
			return ctx.Err()
		}
		if err := rounds[n-1]; err != nil && !errors.As(err, new(*silent)) {
			return err
		}
		a.notef("the same")
		check(t, a.print(map[string]int{"round": n}, func(w io.Writer) { fmt.Fprintln(w, "round", n) }))
		return rounds[n-1]
	})
	code := a.report(ctx, err)
	return outcome{code, out.String(), errOut.String()}
}

func TestAWatchAppendsAndOutlivesTheCluster(t *testing.T) {
	const at = "2026-11-24T12:00:00Z"
	for format, want := range map[string]string{
		"text": "T\nround 1\n\nT\nround 2\n\nT\n\nT\nround 4\n",
		"json": `{"time":"T","round":1}` + "\n" + `{"time":"T","round":2}` + "\n" + `{"time":"T","round":4}` + "\n",
		"yaml": "---\ntime: \"T\"\nround: 1\n---\ntime: \"T\"\nround: 2\n---\ntime: \"T\"\nround: 4\n",
	} {
		o := watchRounds(t, format, nil, &silent{exitError}, client.ErrUnreachable, nil)
		if got := strings.ReplaceAll(o.out, at, "T"); got != want || o.code != exitInterrupted {
			t.Errorf("%s: exit %d, output:\n%s", format, o.code, got)
		}
		if !regexp.MustCompile(`\Anote: the same\n(error: .*\nhint: .*|{"error":{"code":"UNREACHABLE".*)\nnote: the same\n\z`).MatchString(o.err) {
			t.Errorf("%s: standard error:\n%s", format, o.err)
		}
	}
}

func TestAWatchEndsAtWhatCannotPass(t *testing.T) {
	if o := watchRounds(t, "text", usagef("wrong")); o.code != exitUsage || o.out != "" {
		t.Errorf("%+v", o)
	}
	o := run(t, "", "cluster", "health", "-w", "--exit-when-healthy")
	if o.code != exitUsage || !strings.Contains(o.err, "--watch and --exit-when-healthy") {
		t.Errorf("%+v", o)
	}
	for _, args := range []string{"cluster health --interval 1s", "cluster health -w --interval 0", "top --interval 1ms"} {
		if o := run(t, "", strings.Fields(args)...); o.code != exitUsage || !strings.Contains(o.err, "--interval") {
			t.Errorf("%s: %+v", args, o)
		}
	}
	environ := []string{"MILLRACE_BROKERS=" + brokerAddress, "MILLRACE_INTERVAL=5s"}
	if o := runIn(t, t.Context(), environ, "", "cluster", "health"); o.code == exitUsage {
		t.Errorf("an interval for other commands: %+v", o)
	}
}

func TestAWatchFitsTheTerminal(t *testing.T) {
	w := addWatch(&app{command: "millrace look"}, &cobra.Command{})
	w.rounds = 1
	r := &round{}
	r.out.WriteString("a line that is wider than the terminal\n" + strings.Repeat("row\n", 10))
	r.err.WriteString("note: seen\n")
	got := strings.ReplaceAll(w.screen(r, 20, 9), "\x1b[2K", "|")
	want := "\x1b[H|00:00:00  every 2s:…\n|\n|a line that is wider\n| than the terminal\n|row\n|row\n|… and 8 more lines\n|note: seen\n\x1b[J"
	if got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
