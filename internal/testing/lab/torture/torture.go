// Package torture tests the crash safety of the storage engine, and then tests those tests. It is
// behind make storage-torture, and runs in the root of the repository:
//
//	lab torture                     # both steps
//	lab torture -only 'log\.Log\.'  # only step 2, for the sites whose names match
//	lab torture -list sites         # runs each test once to find the sites, and omits none
//	lab torture -list calls         # only reads the source
//
// Step 1 runs the tests that enumerate crash points at full depth, and counts their cases by class.
// Step 2 is a mutation test: it omits the syncs of one site at a time, and looks for a test that
// fails. A site is a sync together with the calls that lead to it through helper functions.
//
// It fails if a test fails, if a class has too few cases, if no test reaches a sync in the source,
// or if no test notices that one is omitted.
package torture

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"

	"github.com/millrace/millrace/internal/testing/lab/command"
)

// Command is lab torture.
var Command = command.Command{
	Name: "torture", Summary: "crash the storage engine at every point, and omit each sync in turn", Setup: setup,
}

// options are the flags.
type options struct {
	only, within, named, list string
}

func setup(flags *flag.FlagSet) command.Run {
	var o options
	flags.StringVar(&o.only, "only", "", "count no cases, and omit only the sites whose names match this `regexp`")
	flags.StringVar(&o.within, "in", "", "with -only: use only the tests of directories with this `prefix`")
	flags.StringVar(&o.named, "run", "", "with -only: use only the tests whose names match this `regexp`")
	flags.StringVar(&o.list, "list", "", "only list the `calls` of syncs and helpers in the source, or the sites that the tests reach")
	return func(ctx context.Context) error {
		switch err := run(ctx, o); {
		case o.list != "":
			return err
		case err != nil:
			fmt.Fprintf(os.Stderr, "\nFAIL\n%v\n", err)
			return command.ErrReported
		}
		fmt.Println("\nPASS")
		return nil
	}
}

func run(ctx context.Context, o options) error {
	only, badOnly := regexp.Compile(o.only)
	named, badNamed := regexp.Compile(o.named)
	if err := errors.Join(badOnly, badNamed); err != nil {
		return err
	}
	if o.list != "" && o.list != "calls" && o.list != "sites" {
		return fmt.Errorf("-list %s: say calls or sites", o.list)
	}
	root := os.DirFS(".")
	src, err := readSource(root, isMutated)
	if err != nil {
		return fmt.Errorf("read the source: %w", err)
	}
	if len(src) == 0 {
		return errors.New("found no source: run this in the root of the repository")
	}
	if o.list == "calls" {
		listSites(os.Stdout, findSites(src, nil), only, o.list)
		return nil
	}
	chosen, err := chooseTests(root, src.syncingDirs())
	if err != nil {
		return fmt.Errorf("look for tests: %w", err)
	}
	dir, err := os.MkdirTemp("", "millrace-torture")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tests, err := survey(ctx, chosen, dir, o.within, named)
	if err != nil {
		return err
	}
	sites := findSites(src, tests)
	if o.list == "sites" {
		listSites(os.Stdout, sites, only, o.list)
		return nil
	}
	if o.only == "" {
		err = countCases(ctx, tests)
	}
	return errors.Join(err, mutate(ctx, sites, only))
}
