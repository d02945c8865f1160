// Suite chooses tests and runs them with go test. It is the program behind three targets:
//
//	suite quick [FLAG...]          make test: every test that slow.txt does not list
//	suite slow [FLAG...]           make test-slow: those that it lists
//	suite race SECONDS [FLAG...]   make race-recent: what has changed, and a sample of the rest
//
// The race detector leaves out the single tests that slow.txt lists. The flags go to go test. Run it
// at the top of the repository.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

var errUsage = errors.New("usage: suite quick|slow|race SECONDS [flags of go test]")

// commonFlags leave go vet to make lint. Many tests wait for timers, so more of them run at a time
// than a small machine has processors.
var commonFlags = []string{"-vet=off", "-p=4", "-parallel=3", "-timeout=15m"}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return errUsage
	}
	command, flags := args[0], args[1:]
	if command == "until" { // go test calls this for suite race, in the folder of a package
		return runUntil(args[1:])
	}

	packages, err := readPackages(".")
	if err != nil {
		return err
	}
	tiers, err := divide(packages, slowList)
	if err != nil {
		return err
	}

	switch command {
	case "quick":
		fmt.Printf("testing %d packages, the slowest first; a result is reused until something that it depends on changes\n", len(tiers.quick))
		return goTest(tiers.quick, append(flags, "-skip="+tiers.slowPattern()))
	case "slow":
		ofWholePackages := goTest(tiers.slowPackages, flags)
		ofSingleTests := goTest(tiers.withSlowTests, append(flags, "-run="+tiers.slowPattern()))
		return errors.Join(ofWholePackages, ofSingleTests)
	case "race":
		return runRace(packages, append(flags, "-skip="+tiers.slowPattern()))
	default:
		return errUsage
	}
}

// goTest runs the tests of the packages in dirs, and shows their output.
func goTest(dirs, flags []string) error {
	cmd := exec.Command("go", slices.Concat([]string{"test"}, commonFlags, flags, asArguments(dirs))...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr

	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go test: %w", err)
	}
	return nil
}

// asArguments returns directories as the go command takes them.
func asArguments(dirs []string) []string {
	var args []string
	for _, dir := range dirs {
		args = append(args, "./"+dir)
	}
	return args
}

// outputLines runs a program in dir, and returns the lines that it prints, without the empty ones.
func outputLines(dir, program string, args ...string) ([]string, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Stderr = os.Stderr

	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", program, args[0], err)
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' }), nil
}
