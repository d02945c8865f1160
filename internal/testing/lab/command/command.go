// Package command holds what the subcommands of lab share: dispatch, common flags, signals and exit
// codes. A subcommand exports a Command, which internal/testing/lab lists:
//
//	var Command = command.Command{
//		Name: "example", Summary: "show how a subcommand is written",
//		Setup: func(flags *flag.FlagSet) command.Run {
//			var binary string
//			command.BinaryFlag(flags, &binary)
//			return func(ctx context.Context) error { return run(ctx, binary) }
//		},
//	}
//
// SIGINT, SIGTERM and SIGHUP cancel the context. Run must then stop the processes that it started
// and remove its files before it returns.
package command

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
)

// The exit codes of lab.
const (
	exitOK          = 0
	exitFailed      = 1
	exitUsage       = 2
	exitInterrupted = 130
)

// ErrReported is the error of a Run that has printed its failure itself. It only sets the exit
// code.
var ErrReported = errors.New("failed")

// Command is a subcommand of lab.
type Command struct {
	Name    string
	Summary string // one line for the list of subcommands
	// Operands shows the arguments that follow the flags, such as "up|down". If it is empty, the
	// subcommand accepts none.
	Operands string
	// Setup defines the flags, and returns the function to call once they are parsed.
	Setup func(flags *flag.FlagSet) Run
}

// Run does the work of a subcommand.
type Run func(ctx context.Context) error

// Main runs the subcommand that args name, and returns the exit code: 0 on success, 1 on failure, 2
// for a wrong command line, and 130 if a signal ended the run early.
func Main(commands []Command, args []string) int {
	// SIGHUP too, so that closing the terminal leaves nothing behind.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	return dispatch(ctx, commands, args, os.Stdout, os.Stderr)
}

func dispatch(ctx context.Context, commands []Command, args []string, stdout, stderr io.Writer) int {
	if len(args) == 0 || slices.Contains([]string{"help", "-h", "-help", "--help"}, args[0]) {
		list(stdout, commands)
		return exitOK
	}
	i := slices.IndexFunc(commands, func(c Command) bool { return c.Name == args[0] })
	if i < 0 {
		fmt.Fprintf(stderr, "lab: there is no subcommand %q\n\n", args[0])
		list(stderr, commands)
		return exitUsage
	}
	return commands[i].execute(ctx, args[1:], stderr)
}

func list(w io.Writer, commands []Command) {
	fmt.Fprint(w, "Usage: lab SUBCOMMAND [flags]\n\n")
	for _, c := range commands {
		fmt.Fprintf(w, "  %-8s %s\n", c.Name, c.Summary)
	}
	fmt.Fprint(w, "\nlab SUBCOMMAND -h lists the flags.\n")
}

func (c Command) execute(ctx context.Context, args []string, stderr io.Writer) int {
	flags := flag.NewFlagSet(c.Name, flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() {
		fmt.Fprintf(stderr, "Usage: lab %s [flags] %s\n\n", c.Name, c.Operands)
		flags.PrintDefaults()
	}
	run := c.Setup(flags)
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return exitOK
	case err != nil: // Parse has printed it
		return exitUsage
	case c.Operands == "" && flags.NArg() > 0:
		fmt.Fprintf(stderr, "%s: unexpected argument %q\n", c.Name, flags.Arg(0))
		flags.Usage()
		return exitUsage
	}
	err := run(ctx)
	if err == nil {
		return exitOK
	}
	if !errors.Is(err, ErrReported) {
		fmt.Fprintf(stderr, "%s: %v\n", c.Name, err)
	}
	if ctx.Err() != nil {
		return exitInterrupted
	}
	return exitFailed
}
