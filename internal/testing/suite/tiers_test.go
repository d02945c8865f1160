package main

import (
	"slices"
	"strings"
	"testing"
)

// onThreeBrokers names, for each feature, the package and the test that make test must keep.
var onThreeBrokers = map[string]string{
	"processes, a killed broker": "internal/testing/localcluster TestThreeProcesses",
	"produce and consume":        "server TestThreeNodes",
	"transactions":               "server TestTransactionsOutliveTheirCoordinator",
	"HTTP API":                   "server TestHTTPThroughAKilledLeader",
	"REST Proxy":                 "server TestRESTProxy",
	"keyed topics":               "server TestHTTPByKey",
	"expiry of keys":             "server TestKeyExpiryAcrossAFailover",
	"security":                   "client/millracetest TestSecure",
	"audit":                      "server TestAuditOfThreeBrokers",
	"console":                    "server TestConsoleBalancesAndDecommissions",
	"follower reads":             "server TestSubscriptionWithARack",
	"moving replicas":            "cmd/internal/cli TestMoveBalanceDecommission",
	"schedules":                  "server/internal/scheduler TestClaimOutlivesLeaderOriginalAndTarget",
	"queues":                     "client TestQueueOutlivesALeader",
	"the SDK's handlers":         "client TestExactlyOnceThroughFaults",
	"backup and restore":         "internal/tools/backup TestRestoreThroughFaults",
	"mirror":                     "internal/tools/mirror TestMirrorOutlivesTheTargetsLeader",
	"schemas":                    "server TestEveryBrokerServesAndEnforcesASchema",
	"archive":                    "cmd/internal/manual TestDrillOfThreeLostDisks",
}

func TestEachFeatureKeepsAQuickTestOnThreeBrokers(t *testing.T) {
	packages, err := readPackages("../../..")
	if err != nil {
		t.Fatal(err)
	}
	tiers, err := divide(packages, slowList)
	if err != nil {
		t.Fatal(err)
	}

	for feature, test := range onThreeBrokers {
		dir, name, _ := strings.Cut(test, " ")
		if err := (entry{dir: dir, tests: []string{name}}).checkExists(packages); err != nil {
			t.Errorf("%s: %v", feature, err)
		}
		if !slices.Contains(tiers.quick, dir) || slices.Contains(tiers.slowTests, name) {
			t.Errorf("%s: slow.txt takes %s out of make test", feature, test)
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
	tiers, err := divide(somePackages, "# comment\ncmd/lab/...\n\nserver TestCrash # another\n")
	if err != nil {
		t.Fatal(err)
	}

	expect(t, "quick packages, the slowest first", tiers.quick, "server", "cmd/label", "segment")
	expect(t, "slow packages", tiers.slowPackages, "cmd/lab/soak")
	expect(t, "packages of a slow test and of its namesake", tiers.withSlowTests, "server", "segment")
	if got, want := tiers.slowPattern(), "^(TestCrash)$"; got != want {
		t.Errorf("the pattern is %s, want %s", got, want)
	}
}

func TestAnOutdatedLineIsNamed(t *testing.T) {
	for list, want := range map[string]string{
		"server\nclient":  "slow.txt:2: client has no tests",
		"server TestGone": "slow.txt:1: server has no TestGone",
	} {
		if _, err := divide(somePackages, list); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", list, err, want)
		}
	}
}
