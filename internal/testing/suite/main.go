// Suite chooses tests and runs them with go test. It is the program behind these targets:
//
//	suite quick [FLAG...]          make test: what slow.txt does not list, and the tests in features.go
//	suite slow [FLAG...]           make test-slow: what slow.txt lists
//	suite packages [FLAG...]       make test-slow ONLY=packages: its whole packages, without campaigns
//	suite storage [FLAG...]        make test-arm64: the quick tests of what stores data
//	suite windows [FLAG...]        make test-windows: the same, built for Windows
//	suite race [FLAG...]           make race ONLY=core: the tests of make test in replication, log and segment
//
// The flags go to go test. Run it at the top of the repository.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

var errUsage = errors.New("usage: suite quick|slow|packages|storage|windows|race [flags of go test]")

// commonFlags leave go vet to make lint. Many tests wait for timers, so more of them run at a time
// than a small machine has processors.
var commonFlags = []string{"-vet=off", "-p=4", "-parallel=3", "-timeout=15m"}

// storagePackages write and read the files of a data directory.
var storagePackages = []string{
	"segment/...", "log/...", "replication/internal/state/votes", "replication/internal/state/metadb", "replication/internal/identity/datadir",
	"replication/internal/storage/durable", "replication/internal/storage/journal", "replication/internal/partition/replicastore",
}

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

	packages, err := readPackages(".")
	if err != nil {
		return err
	}
	tiers, err := divide(packages, slowList, onThreeBrokers)
	if err != nil {
		return err
	}

	switch command {
	case "quick":
		return runQuick(tiers, flags)
	case "slow":
		return runSlow(tiers, flags)
	case "packages":
		return goTest(tiers.productPackages(), append(flags, "-skip="+patternOf(slices.Concat(tiers.slowTests, tiers.keptTests))))
	case "storage":
		return runStorage(tiers, flags)
	case "windows":
		// The caller cannot set this, because slow.txt names tests that Windows lacks.
		if err := os.Setenv("GOOS", "windows"); err != nil {
			return err
		}
		return runStorage(tiers, flags)
	case "race":
		return runRace(tiers, flags)
	default:
		return errUsage
	}
}

// runQuick runs the tests of make test.
func runQuick(t tiers, flags []string) error {
	fmt.Printf("testing %d packages, the slowest first; a result is reused until something that it depends on changes\n", len(t.quick))
	ofQuickPackages := goTest(t.quick, append(flags, "-skip="+patternOf(t.slowTests)))

	fmt.Printf("testing %d more features on three brokers; make test-slow has the other tests of their packages\n", len(t.keptTests))
	ofFeatures := goTest(t.withKeptTests, append(flags, "-run="+patternOf(t.keptTests)))

	return errors.Join(ofQuickPackages, ofFeatures)
}

// runSlow runs the tests of make test-slow.
func runSlow(t tiers, flags []string) error {
	ofWholePackages := goTest(t.slowPackages, flags)
	ofSingleTests := goTest(t.withSlowTests, append(flags, "-run="+patternOf(t.slowTests)))
	return errors.Join(ofWholePackages, ofSingleTests)
}

// runStorage runs the quick tests of storagePackages.
func runStorage(t tiers, flags []string) error {
	return goTest(storagePackages, append(flags, "-skip="+patternOf(t.slowTests)))
}

// runRace runs the tests that make test has in replication, log and segment under the race detector.
func runRace(t tiers, flags []string) error {
	raceExec, err := filepath.Abs("testdata/scripts/race-exec")
	if err != nil {
		return err
	}

	flags = slices.Concat([]string{"-race", "-p=3", "-parallel=2", "-timeout=30m", "-exec='" + raceExec + "'"}, flags)
	core := t.core()
	ofQuickPackages := goTest(core.quick, append(flags, "-skip="+patternOf(core.slowTests)))
	ofFeatures := goTest(core.withKeptTests, append(flags, "-run="+patternOf(core.keptTests)))
	return errors.Join(ofQuickPackages, ofFeatures)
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
