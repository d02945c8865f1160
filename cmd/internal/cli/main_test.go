package cli

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/testbinary"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// brokerAddress is that of the broker that the tests of this package share.
var brokerAddress string

func TestMain(m *testing.M) { os.Exit(runTests(m)) }

func runTests(m *testing.M) int {
	if os.Getenv("MILLRACE_TEST_MAIN") != "" { // this process plays the binary
		os.Unsetenv("MILLRACE_TEST_MAIN")
		return Main(os.Args[1:], app.System())
	}
	testbinary.HideProfiles()
	return testbroker.Main(m, func(b *server.Broker) { brokerAddress = b.KafkaAddr() },
		map[string]string{"group.initial.rebalance.delay.ms": "0"}, func(c *server.Config) { c.Rack = "eu-1a" })
}

// outcome is what a command did.
type outcome struct {
	code     int
	out, err string
}

// terminal is standard input with somebody at it who types this.
type terminal string

// run runs a command line in process against the shared broker. stdin is a string
// or a terminal.
func run(t *testing.T, stdin any, args ...string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return runIn(t, ctx, []string{"MILLRACE_BROKERS=" + brokerAddress}, stdin, args...)
}

func runIn(t *testing.T, ctx context.Context, environ []string, stdin any, args ...string) outcome {
	t.Helper()
	var out, errOut bytes.Buffer
	env := app.Environment{
		Context: ctx, Out: &out, Err: &errOut, Environ: environ,
		Now: func() time.Time { return time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC) },
	}
	switch in := stdin.(type) {
	case terminal:
		env.In, env.Terminal = strings.NewReader(string(in)), true
	case string:
		env.In = strings.NewReader(in)
	default:
		t.Fatalf("standard input is a %T", stdin)
	}
	code := Main(args, env)
	return outcome{code, out.String(), errOut.String()}
}

// must runs a command that has to succeed.
func must(t *testing.T, stdin any, args ...string) string {
	t.Helper()
	o := run(t, stdin, args...)
	if o.code != 0 {
		t.Fatalf("millrace %s: exit %d\n%s", strings.Join(args, " "), o.code, o.err)
	}
	return o.out
}
