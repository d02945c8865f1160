// Package recordexec runs a shell command for a record, and says what its end means for the record.
//
// A record reaches the command only on standard input and in variables, so its text is never shell
// code.
package recordexec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// streamsWait is how long a process that the command has left behind may keep its streams open.
const streamsWait = time.Second

// errTimedOut is the cause with which Timeout ends a command.
var errTimedOut = errors.New("timed out")

// Command is a line for the shell, and how to run it. It is safe for concurrent use if its writers are.
type Command struct {
	Line    string
	Timeout time.Duration // 0 is none
	// Environ are the worker's own variables, which the command inherits.
	Environ        []string
	Stdout, Stderr io.Writer
}

// Check has the shell parse the line without running it. A syntax error has an ordinary exit status,
// so it would otherwise fail every record.
func (c Command) Check(ctx context.Context) error {
	if strings.TrimSpace(c.Line) == "" {
		return errors.New("the command is empty, and would accept every record")
	}

	shell, err := newShell(ctx, "-n", "-c", c.Line)
	if err != nil {
		return err
	}

	output, err := shell.CombinedOutput()
	if errors.As(err, new(*exec.ExitError)) {
		return fmt.Errorf("the shell cannot read the command: %s", bytes.TrimSpace(output))
	}
	return err
}

// Run runs the command for one delivery of a record, with input on its standard input. The end of ctx
// kills the command with all that it has started.
func (c Command) Run(ctx context.Context, record *kgo.Record, delivery int, input []byte) Result {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, c.Timeout, errTimedOut)
		defer cancel()
	}

	shell, err := newShell(ctx, "-c", c.Line)
	if err != nil {
		return Result{Verdict: CannotRun, Err: err}
	}

	stderr := &tail{copyTo: c.Stderr}
	shell.Env = variables(c.Environ, record, delivery)
	shell.Stdin = bytes.NewReader(input)
	shell.Stdout = c.Stdout
	shell.Stderr = stderr
	shell.WaitDelay = streamsWait

	err = shell.Start()
	if err != nil && ctx.Err() != nil {
		// The record's lock was lost just before, which is no fault of the command.
		return Result{Verdict: Release, Err: context.Cause(ctx)}
	}
	if err != nil {
		return Result{Verdict: CannotRun, Err: err}
	}

	// The exit status alone decides: a command need not read its input, nor close its streams.
	err = shell.Wait()
	if shell.ProcessState == nil {
		return Result{Verdict: Release, Err: err}
	}

	end := ending{status: shell.ProcessState.ExitCode(), how: shell.ProcessState.String(), stderr: stderr.text()}
	if end.status == signaled && ctx.Err() != nil {
		end.how = c.whyKilled(context.Cause(ctx))
	}

	result := end.result()
	result.LeftRunning = errors.Is(err, exec.ErrWaitDelay)
	return result
}

// whyKilled describes the end of a command whose context has ended.
func (c Command) whyKilled(cause error) string {
	if errors.Is(cause, errTimedOut) {
		return fmt.Sprintf("killed after the timeout of %v", c.Timeout)
	}
	return "killed: " + cause.Error()
}
