// Torture is the program behind make storage-torture. It is run in the root of the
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
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
)

// module begins the names of files in the stacks of programs built with -trimpath.
const module = "github.com/millrace/millrace/"

// engine are the folders of the storage engine, of which all tests are run.
var engine = []string{"segment/vfs", "segment", "log", "replication/votes"}

// packages are the folders whose syncs are left out.
var packages = append([]string{"replication"}, engine...)

func main() {
	only := flag.String("only", "", "count no cases, and leave out only the sites whose names match this")
	within := flag.String("in", "", "with -only: use only the tests of folders that begin with this")
	named := flag.String("run", "", "with -only: use only the tests whose names match this")
	flag.Parse()
	if err := run(*only, *within, *named); err != nil {
		fmt.Fprintf(os.Stderr, "\nFAIL\n%v\n", err)
		os.Exit(1)
	}
	fmt.Println("\nPASS")
}

func run(only, within, named string) error {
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
	tests, err := survey(dir, within, names)
	if err != nil {
		return err
	}
	if only == "" {
		err = countCases(tests)
	}
	return errors.Join(err, mutate(tests, sites))
}
