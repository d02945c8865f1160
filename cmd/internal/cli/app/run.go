package app

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
)

// Parting is how a command ends if a second signal gives up on it.
type Parting struct {
	Code int
	Say  func()
}

// partingWithin bounds the wait for standard error, which may be what hangs.
const partingWithin = time.Second

// giveUp returns the exit code after a second signal.
func (a *App) giveUp() int {
	p := a.Parting.Load()
	if p == nil {
		return ExitInterrupted
	}
	said := make(chan struct{})
	go func() {
		defer close(said)
		p.Say()
	}()
	select {
	case <-said:
	case <-time.After(partingWithin):
	}
	return p.Code
}

// OutliveTerminal keeps a hangup and a closed pipe from killing the process for the rest of the
// run. SIGHUP then cancels the command's context, and a write to the pipe fails.
func (a *App) OutliveTerminal() {
	if a.Notify == nil {
		return
	}
	a.Notify(a.pipes, syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		a.Notify(a.signals, syscall.SIGHUP)
	}
}

// ErrInterrupted is the cause of the context when SIGINT came.
var ErrInterrupted = errors.New("interrupted")

// ErrTerminated is the cause of the context when SIGTERM came.
var ErrTerminated = errors.New("terminated")

// EchoWithin is less than anybody needs to type Ctrl-C again. A signal that follows the first so
// soon is the same one: timeout(1) signals its child and then the child's group.
const EchoWithin = 50 * time.Millisecond

// Run runs a command line with the commands of newRoot, and gives its exit code. The first SIGINT
// or SIGTERM cancels the command's context, the second gives up on it at once.
func Run(args []string, env Environment, newRoot func(*App) *cobra.Command) int {
	a := &App{Parting: new(atomic.Pointer[Parting]), Environment: env, Command: "millrace", newRoot: newRoot, typedArgs: args}
	a.mayComplete = slices.Contains(args, cobra.ShellCompRequestCmd) || slices.Contains(args, cobra.ShellCompNoDescRequestCmd)
	a.Err = EscapingWriter{env.Err}
	ctx, cancel := context.WithCancelCause(env.Context)
	defer cancel(nil)
	a.signals, a.pipes = make(chan os.Signal, 2), make(chan os.Signal, 1)
	if env.Notify != nil {
		env.Notify(a.signals, os.Interrupt, syscall.SIGTERM)
		defer signal.Stop(a.signals)
		defer signal.Stop(a.pipes)
	}
	result := make(chan int, 1)
	go func() {
		root := newRoot(a)
		root.SetArgs(args)
		help := &checkedWriter{Writer: a.Out} // cobra drops the errors of what it prints
		root.SetOut(help)
		cmd, err := root.ExecuteContextC(ctx)
		if a.helpErr != nil {
			err = a.helpErr
		}
		if help.err != nil {
			err = OutputFailed(help.err)
		}
		if a.settings == nil { // it did not come to reading the flags
			a.Format = formatAsked(args, env.Environ)
		}

		code := a.Report(ctx, err)
		afterFailure := a.traitsOf(cmd).AfterFailure
		if err != nil && afterFailure != nil {
			afterFailure(ctx, args, err)
		}
		result <- code
	}()
	var first time.Time
	for {
		select {
		case code := <-result:
			return code
		case s := <-a.signals:
			if s == syscall.SIGHUP { // never a second signal: the kernel and the shell each send one
				cancel(ErrHangup)
				continue
			}
			if time.Since(first) < EchoWithin {
				continue
			}
			if !first.IsZero() {
				return a.giveUp() // the process ends with whatever hangs
			}
			first = time.Now()
			cause := ErrTerminated
			if s == os.Interrupt {
				cause = ErrInterrupted
			}
			cancel(cause)
		}
	}
}

// RunOther runs another command line with this command's credentials, but without its input and
// its environment variables.
func (a *App) RunOther(ctx context.Context, args []string, out, errOut io.Writer) {
	Run(args, Environment{Context: ctx, In: strings.NewReader(""), Out: out, Err: errOut, Now: a.Now, inherited: a.Credentials}, a.newRoot)
}

// formatAsked finds --format on a command line that could not be parsed, so that
// a script gets this error, too, in the form it can read.
func formatAsked(args, environ []string) string {
	for i, arg := range args {
		if value, ok := strings.CutPrefix(arg, "--format="); ok {
			return value
		}
		if arg == "--format" && i+1 < len(args) {
			return args[i+1]
		}
	}
	for _, v := range environ {
		if value, ok := strings.CutPrefix(v, EnvPrefix+"FORMAT="); ok {
			return value
		}
	}
	return "text"
}

// ErrHangup is the cause of the context when SIGHUP came.
var ErrHangup = errors.New("hangup")
