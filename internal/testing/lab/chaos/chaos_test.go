//go:build linux

package chaos

import (
	"bytes"
	"context"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/lab/pipelining"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestScenariosAreWhole: every scenario has a unique ID of the catalog's form, a title, and a
// function; none is both played and left out.
func TestScenariosAreWhole(t *testing.T) {
	seen := map[string]bool{}
	for _, sc := range scenarios {
		if !regexp.MustCompile(`^[CDNTMKISF][0-9]+$`).MatchString(sc.number) || sc.title == "" || sc.play == nil {
			t.Errorf("scenario %+v", sc)
		}
		if seen[sc.number] || sc.count() > maxBrokers {
			t.Errorf("%s is there twice, or has too many brokers", sc.number)
		}
		seen[sc.number] = true
	}
	for _, l := range leftOut {
		for number := range strings.FieldsSeq(l.numbers) {
			if seen[number] && l.numbers == number {
				t.Errorf("%s is played and left out", number)
			}
		}
		if l.why == "" {
			t.Errorf("%s is left out for no reason", l.numbers)
		}
	}
}

// TestCatalogIsCovered: every crash, network, clock and membership fault of the catalog is played,
// or left out with a reason.
func TestCatalogIsCovered(t *testing.T) {
	mentioned := map[string]bool{}
	for _, sc := range scenarios {
		mentioned[sc.number] = true
	}
	for _, l := range leftOut {
		for _, number := range numbersOf(l.numbers) {
			mentioned[number] = true
		}
	}
	for _, number := range numbersOf("K3-K6") {
		if !mentioned[number] {
			t.Errorf("%s is not played", number)
		}
	}
	for prefix, count := range map[string]int{"C": 11, "D": 23, "N": 11, "T": 5, "M": 12} {
		for i := 1; i <= count; i++ {
			if number := prefix + strconv.Itoa(i); !mentioned[number] {
				t.Errorf("%s is neither played nor left out", number)
			}
		}
	}
}

// numbersOf spells out a list such as "D1 D5-D7".
func numbersOf(text string) (numbers []string) {
	for field := range strings.FieldsSeq(text) {
		m := regexp.MustCompile(`^([A-Z])([0-9]+)(?:-[A-Z]([0-9]+))?$`).FindStringSubmatch(field)
		if m == nil {
			continue
		}
		from, to := atoi(m[2]), atoi(m[2])
		if m[3] != "" {
			to = atoi(m[3])
		}
		for i := from; i <= to; i++ {
			numbers = append(numbers, m[1]+strconv.Itoa(i))
		}
	}
	return numbers
}

func TestChoose(t *testing.T) {
	if all, err := choose(""); err != nil || len(all) != len(scenarios)-2 {
		t.Errorf("all: %d, %v", len(all), err)
	}
	if long, err := choose("F3"); err != nil || len(long) != 1 || !long[0].onRequest {
		t.Errorf("the one that a full round leaves out: %d scenarios, %v", len(long), err)
	}
	if some, err := choose("n1, C2"); err != nil || len(some) != 2 || some[0].number != "N1" || some[1].number != "C2" {
		t.Errorf("two: %v, %v", some, err)
	}
	if _, err := choose("C2,X1"); err == nil || !strings.Contains(err.Error(), `no scenario "X1"`) {
		t.Errorf("an unknown one: %v", err)
	}
}

// TestJudge: a failed scenario, and one that was not played, fail the round.
func TestJudge(t *testing.T) {
	good := result{scenario: scenarios[0], counts: durability.Counts{Acknowledged: 5}}
	bad := result{scenario: scenarios[1], err: io.ErrUnexpectedEOF}
	if line, err := judge(options{seed: 7}, []result{good, good}, 2, time.Second); err != nil ||
		line != "chaos: ok seed=7 scenarios=2 seconds=1 acknowledged=10 lost=0 duplicated=0 conflicting=0 pipelined=0" {
		t.Errorf("%q, %v", line, err)
	}
	if _, err := judge(options{}, []result{good, bad}, 2, 0); err == nil || !strings.Contains(err.Error(), scenarios[1].number) {
		t.Errorf("a failed one: %v", err)
	}
	if _, err := judge(options{}, []result{good}, 2, 0); err == nil {
		t.Error("one that was not played is no failure")
	}
}

func TestRoundWithADelayMustPipeline(t *testing.T) {
	for name, c := range map[string]struct {
		roundTrip time.Duration
		result    result
		want      error
	}{
		"a delay and no request":      {time.Millisecond, result{}, pipelining.ErrNone},
		"a delay and a request":       {time.Millisecond, result{pipelined: 1}, nil},
		"-rtt 0":                      {0, result{}, nil},
		"only a scenario in one rack": {time.Millisecond, result{scenario: scenario{layout: oneRack}}, nil},
	} {
		_, err := judge(options{roundTrip: c.roundTrip}, []result{c.result}, 1, 0)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestOnlyTheLinksOfTheFarBrokerAreLong(t *testing.T) {
	d := scenario{layout: oneFar}.distances(4 * time.Millisecond)

	for l, want := range map[link]time.Duration{
		{From: 1, To: 2}: 2 * time.Millisecond,
		{From: 1, To: 3}: 20 * time.Millisecond,
		{From: 3, To: 2}: 20 * time.Millisecond,
	} {
		if got := d.oneWay(l); got != want {
			t.Errorf("%+v takes %v, want %v", l, got, want)
		}
	}
}

func TestFigures(t *testing.T) {
	s := &testbed{}
	for _, ms := range []int{30, 10, 20} {
		s.note("gap", time.Duration(ms)*time.Millisecond)
	}
	s.note("once", time.Second)
	s.tell("elections", "%d", 3)
	var b bytes.Buffer
	result{scenario: scenarios[0], figures: s.figures}.print(&b)
	for _, want := range []string{"20 ms median,     30 ms longest of 3", "1000 ms", "elections"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q lacks %q", b.String(), want)
		}
	}
}

// TestPromises: which gaps exceed the promised limits.
func TestPromises(t *testing.T) {
	stops := func(calm, longest time.Duration) func(*testbed) {
		return func(s *testbed) {
			for _, gap := range []time.Duration{longest, stopMedian, stopMedian} {
				s.note(calmGap, calm)
				s.note(stopGap, gap)
			}
			s.promise(stopGap, stopMedian, stopLongest)
		}
	}
	for name, c := range map[string]struct {
		play func(*testbed)
		kept bool
	}{
		"short gaps":                      {stops(0, stopLongest), true},
		"a long gap":                      {stops(0, stopLongest+1), false},
		"a long gap on a busy machine":    {stops(calmLongest, stopLongest+calmLongest), true},
		"a stall that is not the machine": {stops(calmLongest+1, 0), false},
	} {
		s := &testbed{faults: durability.NewFaults()}
		if c.play(s); (s.faults.Err() == nil) != c.kept {
			t.Errorf("%s: %v", name, s.faults.Err())
		}
	}
}

// TestElectionLimits: how many elections a fault may cause.
func TestElectionLimits(t *testing.T) {
	for _, c := range []struct {
		judge func(*testbed)
		kept  bool
	}{
		{func(s *testbed) { s.needless(needlessLimit, "") }, true},
		{func(s *testbed) { s.needless(needlessLimit+1, "") }, false},
		{func(s *testbed) { s.elected(oneWayLimit, oneWayLimit, "") }, true},
		{func(s *testbed) { s.elected(oneWayLimit+1, oneWayLimit, "") }, false},
	} {
		s := &testbed{faults: durability.NewFaults()}
		if c.judge(s); (s.faults.Err() == nil) != c.kept {
			t.Errorf("%v: %v", s.figures, s.faults.Err())
		}
	}
}

// TestSetUpFails: what is missing is named, and nothing stays.
func TestSetUpFails(t *testing.T) {
	_, err := run(context.Background(), options{binary: t.TempDir() + "/none"})
	if err == nil || !strings.Contains(err.Error(), "make build") {
		t.Errorf("without an executable: %v", err)
	}
}

func atoi(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}
