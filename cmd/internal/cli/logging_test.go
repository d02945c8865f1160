package cli

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// serverLog is what a new broker says from its start to its stop, but for the ready line.
func serverLog(t *testing.T, onTerminal bool, flags ...string) []string {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	said := &clitest.SafeBuffer{}
	go func() {
		defer stop()
		clitest.PollUntil(t, func() bool { return readyLine.MatchString(said.String()) })
	}()
	args := append([]string{"server", "--data-dir", t.TempDir(), "--node-id", "7", "--log-level", "debug",
		"--kafka-addr", "127.0.0.1:0", "--rpc-addr", "127.0.0.1:0", "--http-addr", "none"}, flags...)
	code := Main(args, app.Environment{Context: ctx, Out: said, Err: said, ErrTerminal: onTerminal, Now: time.Now})
	<-ctx.Done()
	lines := strings.FieldsFunc(readyLine.ReplaceAllString(said.String(), ""), func(r rune) bool { return r == '\n' })
	if code != 0 || len(lines) == 0 {
		t.Fatalf("exit code %d:\n%s", code, said.String())
	}
	return lines
}

func TestLogIsJSONOffATerminal(t *testing.T) {
	for _, line := range append(serverLog(t, false), serverLog(t, true, "--log-format", "json")...) {
		var got struct {
			Time                  time.Time
			Level, Msg, Component string
			Node                  int
		}
		err := json.Unmarshal([]byte(line), &got)
		if err != nil || got.Time.IsZero() || got.Level == "" || got.Msg == "" || got.Component == "" || got.Node != 7 ||
			strings.Count(line, `"node":`) != 1 || got.Msg == "founded a cluster" && got.Component != "replication" {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestLogIsTextOnATerminal(t *testing.T) {
	for _, line := range append(serverLog(t, true), serverLog(t, false, "--log-format", "text")...) {
		if !strings.HasPrefix(line, "time=") || !strings.Contains(line, " node=7 ") || !strings.Contains(line, " component=") {
			t.Error(line)
		}
	}
}
