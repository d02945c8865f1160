// Package torture is behind make storage-torture. It is run in the root of the
// repository, and does two things with the tests of the storage engine:
//
//	cases.go     runs those that enumerate crash points at their full depth, and counts
//	             their cases by class
//	mutation.go  leaves out the syncs of one call site a run, and looks for a test that
//	             fails; sites.go says what a site is
//	tests.go     builds and runs the tests
//
// It fails where a test does, where a class has too few cases, where no test reaches a
// sync of the source, and where none notices that one is missing.
package torture

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"

	"github.com/millrace/millrace/cmd/lab/internal/command"
)

// module begins the names of files in the stacks of programs built with -trimpath.
const module = "github.com/millrace/millrace/"

// engine are the folders of the storage engine, of which all tests are run.
var engine = []string{"segment/vfs", "segment", "log", "replication/votes"}

// packages are the folders whose syncs are left out.
var packages = append([]string{"replication"}, engine...)

// Command is lab torture.
var Command = command.Command{
	Name: "torture", Summary: "crash the storage engine at every point, and omit each sync in turn", Setup: setup,
}

func setup(flags *flag.FlagSet) command.Run {
	only := flags.String("only", "", "count no cases, and leave out only the sites whose names match this")
	within := flags.String("in", "", "with -only: use only the tests of folders that begin with this")
	named := flags.String("run", "", "with -only: use only the tests whose names match this")
	return func(ctx context.Context) error {
		if err := run(ctx, *only, *within, *named); err != nil {
			fmt.Fprintf(os.Stderr, "\nFAIL\n%v\n", err)
			return command.ErrReported
		}
		fmt.Println("\nPASS")
		return nil
	}
}

func run(ctx context.Context, only, within, named string) error {
	sites, badSites := regexp.Compile(only)
	names, badNames := regexp.Compile(named)
	if err := errors.Join(badSites, badNames); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "millrace-torture")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tests, err := survey(ctx, dir, within, names)
	if err != nil {
		return err
	}
	if only == "" {
		err = countCases(ctx, tests)
	}
	return errors.Join(err, mutate(ctx, tests, sites))
}
