//go:build unix

package recordexec

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// run runs a line for a record with a key, and returns the result and the standard output.
func run(t *testing.T, line string, key, input []byte, inherited ...string) (Result, string) {
	t.Helper()

	var stdout strings.Builder
	command := Command{Line: line, Environ: append(os.Environ(), inherited...), Stdout: &stdout, Stderr: io.Discard}
	record := &kgo.Record{Topic: "mails", Partition: 2, Offset: 811, Key: key}

	result := command.Run(t.Context(), record, 3, input)
	return result, stdout.String()
}

func wantResult(t *testing.T, got Result, verdict Verdict, reason string) {
	t.Helper()

	gotReason := ""
	if got.Err != nil {
		gotReason = got.Err.Error()
	}
	if got.Verdict != verdict || !strings.HasPrefix(gotReason, reason) {
		t.Errorf("verdict %d with %q, want %d with %q", got.Verdict, gotReason, verdict, reason)
	}
}

func TestExitStatusDecides(t *testing.T) {
	for _, c := range []struct {
		line    string
		verdict Verdict
		reason  string
	}{
		{"echo only a warning >&2", Accept, ""},
		{"echo no such user >&2; exit 65", Reject, "exit status 65: no such user"},
		{"exit 1", Release, "exit status 1"},
		{"kill -KILL $$", Release, "signal: killed"},
		{"./no-such-program", CannotRun, "exit status 127: "},
		{"./recordexec_test.go", CannotRun, "exit status 126: "},
	} {
		t.Run(c.line, func(t *testing.T) {
			result, _ := run(t, c.line, nil, nil)
			wantResult(t, result, c.verdict, c.reason)
		})
	}
}

func TestInputArrivesUnchangedOrStaysUnread(t *testing.T) {
	input := strings.Repeat("\x00\xff\r\n$(exit 1)", 100_000)

	_, echoed := run(t, "cat", nil, []byte(input))
	if echoed != input {
		t.Errorf("the command read %d other bytes, want the %d of the input", len(echoed), len(input))
	}

	result, _ := run(t, "true", nil, []byte(input))
	wantResult(t, result, Accept, "")
}

func TestVariablesDescribeTheRecord(t *testing.T) {
	_, got := run(t, `echo "$RECORD_TOPIC $RECORD_PARTITION $RECORD_OFFSET $RECORD_DELIVERY"`, nil, nil, "RECORD_TOPIC=outer")
	if got != "mails 2 811 3\n" {
		t.Errorf("the variables are %q", got)
	}

	longest := strings.Repeat("k", maxKeyBytes)
	for name, c := range map[string]struct {
		key  []byte
		want string
	}{
		"shell code": {[]byte("$(echo ran); `echo ran`\n'é"), "$(echo ran); `echo ran`\n'é"},
		"empty":      {[]byte{}, ""},
		"longest":    {[]byte(longest), longest},
		"null":       {nil, "unset"},
		"too long":   {[]byte(longest + "k"), "unset"},
		"zero byte":  {[]byte("a\x00b"), "unset"},
		"not UTF-8":  {[]byte("a\xffb"), "unset"},
	} {
		_, got := run(t, `printf %s "${RECORD_KEY-unset}"`, c.key, nil, "RECORD_KEY=outer")
		if got != c.want {
			t.Errorf("%s: the key is %q, want %q", name, got, c.want)
		}
	}
}

func TestErrorHasTheEndOfStandardError(t *testing.T) {
	noise := strings.Repeat("é", 5000)
	result, _ := run(t, `cat >&2; printf '\nKeyError: \377\n' >&2; exit 1`, nil, []byte(noise))

	reason := result.Err.Error()
	wantResult(t, result, Release, "exit status 1: ...é")
	if !strings.HasSuffix(reason, "é\nKeyError: ?") || len(reason) > 1024 {
		t.Errorf("the error has %d bytes: %q", len(reason), reason)
	}
}

func TestTimeoutFailsTheRecord(t *testing.T) {
	command := Command{Line: "sleep 600", Timeout: 200 * time.Millisecond, Environ: os.Environ(), Stderr: io.Discard}

	result := command.Run(t.Context(), &kgo.Record{}, 1, nil)
	wantResult(t, result, Release, "killed after the timeout of 200ms")
}

func TestKillReachesWhatTheCommandHasStarted(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	reader.SetReadDeadline(time.Now().Add(time.Minute))

	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	command := Command{Line: "sleep 100 & echo started; wait", Environ: os.Environ(), Stdout: writer, Stderr: io.Discard}
	results := make(chan Result)
	go func() { results <- command.Run(ctx, &kgo.Record{}, 1, nil) }()

	output := bufio.NewReader(reader)
	if _, err := output.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	cancel(errors.New("the lock was lost"))
	wantResult(t, <-results, Release, "killed: the lock was lost")

	// The pipe ends only once no process has it open.
	writer.Close()
	if _, err := io.ReadAll(output); err != nil {
		t.Errorf("the command's child still runs: %v", err)
	}
}

func TestLockLostBeforeTheStartDoesNotEndTheWorker(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("the lock was lost"))

	result := Command{Line: "true", Stderr: io.Discard}.Run(ctx, &kgo.Record{}, 1, nil)
	wantResult(t, result, Release, "the lock was lost")
}

func TestProcessLeftBehindDoesNotHoldTheRecord(t *testing.T) {
	// The child keeps standard error open until the test's folder is removed.
	folder := t.TempDir()
	line := `(while [ -e "$FOLDER" ]; do sleep 0.1; done) & exit 0`

	result, _ := run(t, line, nil, nil, "FOLDER="+folder)
	wantResult(t, result, Accept, "")
	if !result.LeftRunning {
		t.Error("the result does not tell of the process")
	}
}

func TestCheckParsesWithoutRunning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ran")
	if err := (Command{Line: "touch " + file}).Check(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("the check has run the command")
	}

	for line, want := range map[string]string{" ": "is empty", `echo "open`: "cannot read the command"} {
		err := Command{Line: line}.Check(t.Context())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want an error with %q", line, err, want)
		}
	}
}
