package cli

import (
	"bytes"
	"context"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// backgroundEnvironment is for commands that run when a test's context has ended.
func backgroundEnvironment() app.Environment {
	return app.Environment{Context: context.Background(), Out: io.Discard, Err: io.Discard, Now: time.Now}
}

func TestLayoutWithoutVerb(t *testing.T) {
	newTopic(t, "verbless", "-p", "1")
	must(t, "\x1b\n", "produce", "verbless")
	for _, flags := range [][]string{{"-f", "csv"}, {"-f", `{{.Value}}\n`, "-g", "verbless"}} {
		run(t, "", append([]string{"consume", "verbless", "-e"}, flags...)...).expect(t, app.ExitUsage, "no verb")
	}
	run(t, "", "consume", "verbless", "-e", "-f", `\n`).expect(t, app.ExitOK, "no verb")
	if got := must(t, "", "consume", "verbless", "-e"); got != "\x1b\n" {
		t.Errorf("a pipe gets %q", got)
	}
}

// failingWriter takes so many writes and then fails.
type failingWriter struct {
	writes int
	err    error
}

// Write implements io.Writer.
func (w *failingWriter) Write(p []byte) (int, error) {
	if w.writes--; w.writes < 0 {
		return 0, w.err
	}
	return len(p), nil
}

func TestOutputThatFails(t *testing.T) {
	newTopic(t, "unwritten", "-p", "1")
	must(t, "a\nb\nc\n", "produce", "unwritten")
	env := backgroundEnvironment()
	for _, line := range []string{"--help", "--version", "topic list", "consume unwritten -e", "consume unwritten -n 1"} {
		var said bytes.Buffer
		env.Out, env.Err = &failingWriter{err: syscall.ENOSPC}, &said
		code := Main(append(strings.Fields(line), "-b", brokerAddress), env)
		outcome{code: code, err: said.String()}.expect(t, app.ExitError, "write output")
	}
	env.Out = &failingWriter{writes: 1, err: syscall.EPIPE}
	if code := Main([]string{"consume", "unwritten", "-g", "unwritten", "-b", brokerAddress}, env); code != app.ExitBrokenPipe {
		t.Errorf("exit code %d", code)
	}
	defer must(t, "", "group", "delete", "unwritten", "-y")
	if got := must(t, "", "consume", "unwritten", "-g", "unwritten", "-e"); got != "b\nc\n" {
		t.Errorf("the next member gets %q", got)
	}
}
