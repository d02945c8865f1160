package main

import (
	"slices"
	"strings"
	"testing"
)

func TestEachFeatureKeepsAQuickTestOnThreeBrokers(t *testing.T) {
	packages, err := readPackages("../../..")
	if err != nil {
		t.Fatal(err)
	}
	tiers, err := divide(packages, slowList, onThreeBrokers)
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range onThreeBrokers {
		withItsPackage := slices.Contains(tiers.quick, f.dir) && !slices.Contains(tiers.slowTests, f.name)
		alone := slices.Contains(tiers.withKeptTests, f.dir) && slices.Contains(tiers.keptTests, f.name)
		if !withItsPackage && !alone {
			t.Errorf("%s: make test does not run %s of %s", f.feature, f.name, f.dir)
		}
	}
}

var somePackages = []testPackage{
	{"cmd/lab/soak", []string{"TestSoak"}},
	{"cmd/label", []string{"TestLabel"}},
	{"segment", []string{"TestCrash", "TestCRC"}},
	{"server", []string{"TestCrash", "TestStart"}},
}

func expect(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestEveryTestIsInOneTier(t *testing.T) {
	tiers, err := divide(somePackages, "# comment\ncmd/lab/...\n\nserver TestCrash # another\n", nil)
	if err != nil {
		t.Fatal(err)
	}

	expect(t, "quick packages, the slowest first", tiers.quick, "server", "cmd/label", "segment")
	expect(t, "slow packages", tiers.slowPackages, "cmd/lab/soak")
	expect(t, "packages of a slow test and of its namesake", tiers.withSlowTests, "server", "segment")
	if got, want := patternOf(tiers.slowTests), "^(TestCrash)$"; got != want {
		t.Errorf("the pattern is %s, want %s", got, want)
	}
}

func TestAnOutdatedLineIsNamed(t *testing.T) {
	for list, want := range map[string]string{
		"server\nclient":  "slow.txt:2: client has no tests",
		"server TestGone": "slow.txt:1: server has no TestGone",
	} {
		if _, err := divide(somePackages, list, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", list, err, want)
		}
	}
}

func TestAFeatureOfASlowPackageStaysInMakeTest(t *testing.T) {
	features := []featureTest{
		{"crashes", "server", "TestCrash"},
		{"starts", "server", "TestStart"},
		{"checksums", "segment", "TestCRC"},
	}
	tiers, err := divide(somePackages, "server", features)
	if err != nil {
		t.Fatal(err)
	}

	expect(t, "kept tests", tiers.keptTests, "TestCrash", "TestStart")
	expect(t, "their packages", tiers.withKeptTests, "server")
	expect(t, "slow packages", tiers.slowPackages, "server")
}

func TestAFeatureWithoutAQuickTestIsNamed(t *testing.T) {
	for test, want := range map[string]string{
		"TestGone":  "features.go: starts: server has no TestGone",
		"TestCrash": "features.go: starts: slow.txt takes TestCrash out of make test",
	} {
		_, err := divide(somePackages, "server TestCrash", []featureTest{{"starts", "server", test}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", test, err, want)
		}
	}
}

func TestTheCoreIsWhatMakeTestRunsOfIt(t *testing.T) {
	all := tiers{
		quick:         []string{"server", "log", "logging", "replication/internal/host", "segment/vfs"},
		withKeptTests: []string{"client", "replication/internal/repair/scrub"},
	}

	core := all.core()

	expect(t, "whole packages", core.quick, "log", "replication/internal/host", "segment/vfs")
	expect(t, "packages with a feature's test", core.withKeptTests, "replication/internal/repair/scrub")
}
