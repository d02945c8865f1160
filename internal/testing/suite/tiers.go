package main

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

//go:embed slow.txt
var slowList string

// startFirst are the packages whose tests take longest. They start first, so that none ends alone.
var startFirst = []string{
	"cmd/internal/cli", "server", "internal/testing/localcluster", "client",
	"log", "cmd/internal/manual", "replication/internal/host",
	"internal/testing/durability", "internal/testing/interop", "internal/testing/copycheck",
	"internal/testing/simulation", "cmd/internal/connector/webhook", "internal/tools/mirror",
	"server/internal/archiver",
}

// tiers divides the tests between make test and make test-slow. Only the keptTests are in both.
type tiers struct {
	// quick are the packages of make test, which leaves out their slowTests.
	quick []string
	// slowPackages belong to make test-slow as a whole.
	slowPackages []string
	// slowTests are the names of single tests of make test-slow, and withSlowTests their packages.
	slowTests     []string
	withSlowTests []string
	// keptTests are the tests of features that make test takes from slowPackages, and withKeptTests
	// their packages.
	keptTests     []string
	withKeptTests []string
}

// core returns the tiers of make test with only the packages of replication, log and segment.
func (t tiers) core() tiers {
	isOutside := func(dir string) bool {
		top, _, _ := strings.Cut(dir, "/")
		return top != "replication" && top != "log" && top != "segment"
	}

	return tiers{
		quick:         slices.DeleteFunc(slices.Clone(t.quick), isOutside),
		slowTests:     t.slowTests,
		keptTests:     t.keptTests,
		withKeptTests: slices.DeleteFunc(slices.Clone(t.withKeptTests), isOutside),
	}
}

// productPackages returns the slowPackages outside of the test rig, whose own tests are campaigns.
func (t tiers) productPackages() []string {
	return slices.DeleteFunc(slices.Clone(t.slowPackages), func(dir string) bool {
		return dir == "cmd/demo" || strings.HasPrefix(dir, "internal/testing/")
	})
}

// patternOf returns the pattern of go test that matches exactly the named tests.
func patternOf(tests []string) string {
	return "^(" + strings.Join(tests, "|") + ")$"
}

// entry is a line of slow.txt.
type entry struct {
	line int
	// dir is a package, or with "/..." all packages from there down.
	dir string
	// tests is empty if the entry means all tests.
	tests []string
}

// covers reports whether the entry is about the package in dir.
func (e entry) covers(dir string) bool {
	top, isTree := strings.CutSuffix(e.dir, "/...")
	return dir == top || isTree && strings.HasPrefix(dir, top+"/")
}

func parseEntries(list string) []entry {
	var entries []entry
	for i, line := range strings.Split(list, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if fields := strings.Fields(line); len(fields) > 0 {
			entries = append(entries, entry{line: i + 1, dir: fields[0], tests: fields[1:]})
		}
	}
	return entries
}

// divide puts each test of the packages into its tier. list has the form of slow.txt.
func divide(packages []testPackage, list string, features []featureTest) (tiers, error) {
	entries := parseEntries(list)

	var t tiers
	for _, e := range entries {
		if err := e.checkExists(packages); err != nil {
			return tiers{}, fmt.Errorf("internal/testing/suite/slow.txt:%d: %w; correct the line", e.line, err)
		}
		t.slowTests = append(t.slowTests, e.tests...)
	}

	for _, p := range slowestFirst(packages) {
		namesAllTests := func(e entry) bool { return e.covers(p.dir) && len(e.tests) == 0 }
		if slices.ContainsFunc(entries, namesAllTests) {
			t.slowPackages = append(t.slowPackages, p.dir)
			continue
		}
		t.quick = append(t.quick, p.dir)

		// go test has one pattern for all packages. So a namesake of a slow test is left out of
		// make test too, and make test-slow has to run its package.
		isSlow := func(name string) bool { return slices.Contains(t.slowTests, name) }
		if slices.ContainsFunc(p.tests, isSlow) {
			t.withSlowTests = append(t.withSlowTests, p.dir)
		}
	}

	for _, f := range features {
		if err := t.keep(f, packages); err != nil {
			return tiers{}, fmt.Errorf("internal/testing/suite/features.go: %s: %w; name another test on three brokers", f.feature, err)
		}
	}
	return t, nil
}

// checkExists fails if the entry names a package or a test that is gone.
func (e entry) checkExists(packages []testPackage) error {
	i := slices.IndexFunc(packages, func(p testPackage) bool { return e.covers(p.dir) })
	if i < 0 {
		return fmt.Errorf("%s has no tests", e.dir)
	}

	for _, name := range e.tests {
		if !slices.Contains(packages[i].tests, name) {
			return fmt.Errorf("%s has no %s", e.dir, name)
		}
	}
	return nil
}

// slowestFirst returns the packages with those of startFirst in front.
func slowestFirst(packages []testPackage) []testPackage {
	rank := func(p testPackage) int {
		if i := slices.Index(startFirst, p.dir); i >= 0 {
			return i
		}
		return len(startFirst)
	}

	sorted := slices.Clone(packages)
	slices.SortStableFunc(sorted, func(a, b testPackage) int { return rank(a) - rank(b) })
	return sorted
}
