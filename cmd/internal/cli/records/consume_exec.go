package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/records/recordexec"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/search"
)

const execHelp = `--exec runs a shell command for each record of a queue. Its standard input is the value, or
what -f or --decode would print. It gets RECORD_TOPIC, RECORD_PARTITION, RECORD_OFFSET,
RECORD_DELIVERY and RECORD_KEY as variables. Exit status 0 accepts the record, and 65 rejects it.
Any other releases it for another delivery, but at 126 and 127 consume ends. Ctrl-C waits for the
commands that are running, and a second one kills them.

RECORD_KEY is unset if the key is null, binary or above 4 KiB. With --decode, a record that cannot
be decoded is rejected. -n counts commands, also those that fail. A timeout or a lost lock kills
the command's process group. After a SIGKILL of consume the commands run on, while their records
are delivered again. A script also exits with 127 if a program that it calls is not found; append
"|| exit 1" if such a record should not hold up the queue.`

const (
	defaultExecTimeout = 5 * time.Minute
	// maxConcurrency is far more processes than a machine runs well, and less than a queue's locks.
	maxConcurrency = 1000
	// lastAcknowledgments is how long a worker that stops waits for the brokers after its commands.
	lastAcknowledgments = 10 * time.Second
)

// execFlags are consume's --exec and the flags that go with it.
type execFlags struct {
	given       bool
	line        string
	concurrency int
	timeout     time.Duration
}

func (f *execFlags) add(c *cobra.Command) {
	flags := c.Flags()
	flags.StringVar(&f.line, "exec", "", "with --share: run this shell command for each record")
	flags.IntVar(&f.concurrency, "concurrency", 1, "with --exec: how many commands run at once")
	app.DurationVar(flags, &f.timeout, "exec-timeout", defaultExecTimeout, "with --exec: kill a command after this time, and release its record")

	// A file or a variable must not make consume run a program, nor reach a consume that the command runs.
	app.CommandLineOnly(c, "exec", "concurrency", "exec-timeout")
}

// check rejects what would fail or accept every record.
func (f *execFlags) check(cmd *cobra.Command, share bool) error {
	f.given = cmd.Flags().Changed("exec")
	if !f.given {
		for _, name := range []string{"concurrency", "exec-timeout"} {
			if cmd.Flags().Changed(name) {
				return app.Usagef("--%s needs --exec", name).WithHint("name the command with --exec COMMAND")
			}
		}
		return nil
	}

	switch {
	case !share:
		return app.Usagef("--exec needs --share").WithHint("add --share -g GROUP: a queue retries the records whose command fails")
	case f.concurrency < 1 || f.concurrency > maxConcurrency:
		return app.Usagef("--concurrency %d is not from 1 to %d", f.concurrency, maxConcurrency)
	case f.timeout <= 0:
		return app.Usagef("--exec-timeout %v would kill every command", f.timeout).WithHint("give a long job a long time, such as 12h")
	}

	err := recordexec.Command{Line: f.line}.Check(cmd.Context())
	if err != nil {
		return app.Usagef("--exec: %s", err)
	}
	return nil
}

// execWorker handles a queue's records with a command.
type execWorker struct {
	app     *app.App
	command recordexec.Command
	decoder *schemacodec.Decoder // nil without --decode
	format  recordFormatter      // nil if the command gets the value as it is

	stopping context.Context // ends at the first signal
	killing  context.Context // ends at the second

	formatting sync.Mutex   // decoding and format keep state
	running    atomic.Int32 // commands

	notedBackground atomic.Bool // a note has told of a process that was left running
}

// errGivenUp is why the commands are killed at a second signal.
var errGivenUp = errors.New("the worker got a second signal")

// execQueue runs the command for a queue's records, until ctx ends.
func (o *consumeOptions) execQueue(ctx context.Context, c *client.Client, format recordFormatter) error {
	killing, kill := context.WithCancelCause(context.WithoutCancel(ctx))
	defer kill(nil)

	w := &execWorker{app: o.app, command: o.execCommand(), decoder: o.decoding.decoder, stopping: ctx, killing: killing}
	if o.layoutGiven || o.jsonValues || o.decoding.decoder != nil {
		w.format = format
	}

	// The commands are in sessions of their own, and would outlive a worker that only exits.
	o.app.Parting.Store(&app.Parting{Code: app.ExitInterrupted, Say: func() {
		kill(errGivenUp)
		w.awaitCommands()
	}})
	noteWait := context.AfterFunc(ctx, func() {
		if w.running.Load() > 0 {
			o.app.Notef("waiting for the commands that are running; a second signal kills them")
		}
	})
	defer noteWait()

	options := append(o.queueOptions(), client.Concurrency(o.exec.concurrency), client.DrainTimeout(o.exec.timeout+lastAcknowledgments))
	err := c.RunQueue(ctx, w.handle, options...)

	var cannotRun cannotRunError
	if errors.As(err, &cannotRun) {
		return app.Advise(cannotRun, "the record stays in the queue; check the command's path, its execute permission, and that its #! line does not end in CRLF")
	}
	return o.queueEnded(ctx, c, err)
}

// execCommand returns the command of --exec, which writes to consume's own streams.
func (o *consumeOptions) execCommand() recordexec.Command {
	stdout := o.app.Out
	if _, isFile := stdout.(*os.File); !isFile {
		stdout = &lockedWriter{writer: stdout}
	}
	return recordexec.Command{Line: o.exec.line, Timeout: o.exec.timeout, Environ: o.app.Environ, Stdout: stdout, Stderr: o.app.Err}
}

// cannotRunError ends the worker when its command does not start.
type cannotRunError struct {
	record *client.Record
	cause  error
}

func (e cannotRunError) Error() string {
	return fmt.Sprintf("--exec: the command cannot be run for %s: %v", search.Place(e.record), e.cause)
}

// handle runs the command for one record.
func (w *execWorker) handle(ctx context.Context, record *client.Record) error {
	if w.stopping.Err() != nil {
		// The record was fetched ahead. Another worker can take it, so that this one ends soon.
		return client.Unhandled(context.Cause(w.stopping))
	}

	input, err := w.input(ctx, record)
	if err != nil {
		return err
	}

	result := w.run(ctx, record, input)
	if result.LeftRunning && !w.notedBackground.Swap(true) {
		w.app.Notef("%s is accepted, but its command has left a process running, which dies if it writes to standard error; "+
			"end the command with wait, or redirect that process's output", search.Place(record))
	}

	switch result.Verdict {
	case recordexec.Reject:
		return client.Permanent(result.Err)
	case recordexec.CannotRun:
		return client.Unhandled(cannotRunError{record, result.Err})
	default:
		return result.Err
	}
}

// input returns what the command reads for a record. An error is the handler's.
func (w *execWorker) input(ctx context.Context, record *client.Record) ([]byte, error) {
	if w.format == nil {
		return record.Value, nil
	}

	w.formatting.Lock()
	defer w.formatting.Unlock()

	decoded, err := w.decoder.Decode(ctx, record)
	if err != nil {
		// The registry has failed, not the record.
		return nil, workersFault(ctx, err)
	}
	if decoded.Fault != "" {
		// Its schema does not fit, or the registry lacks it. The command expects JSON, and might accept
		// the raw bytes without a look.
		return nil, client.Permanent(fmt.Errorf("not decoded: %s", decoded.Fault))
	}
	return w.format(nil, decoded)
}

// run runs the command, and kills it if the record's lock is lost or the worker is given up.
func (w *execWorker) run(ctx context.Context, record *client.Record, input []byte) recordexec.Result {
	w.running.Add(1)
	defer w.running.Add(-1)

	ctx, kill := context.WithCancelCause(ctx)
	defer kill(nil)
	detach := context.AfterFunc(w.killing, func() { kill(errGivenUp) })
	defer detach()

	return w.command.Run(ctx, record, client.Attempt(ctx), input)
}

// awaitCommands returns when the commands that were killed have ended.
func (w *execWorker) awaitCommands() {
	for w.running.Load() > 0 {
		time.Sleep(time.Millisecond)
	}
}

// lockedWriter lets several commands share a writer.
type lockedWriter struct {
	mu     sync.Mutex
	writer io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.writer.Write(p)
}
