package main

import (
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func contains(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("no %q in:\n%s", want, text)
	}
}

func TestBadFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-loads one,lite":  `no "lite"`,
		"-systems nats":    `no "nats"`,
		"-systems a=x,a=y": "named twice",
		"-rates 5k":        "not a whole number",
		"-partitions 700":  "not a multiple of 500",
		"-rounds 0":        "above 0",
		"light":            "unexpected",
	} {
		contains(t, fmt.Sprint(run(strings.Fields(args))), want)
	}
}

// delayed is a target that hands each record to its consumer after 3 ms.
type delayed chan []byte

func (delayed) setup(context.Context) error { return nil }

func (d delayed) produce(_ context.Context, _ int, evs [][]byte, next func() bool, _ *latencies) (n int64, _ error) {
	for ; next(); n++ {
		value := stamp(evs[0], true)
		time.AfterFunc(3*time.Millisecond, func() { d <- value })
	}
	return n, nil
}

func (d delayed) consume(_ context.Context, want int64, each func([]byte)) (int64, int64, error) {
	for range want {
		each(<-d)
	}
	return want, 0, nil
}

func TestProducersShareRecordsAndRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := step{Mode: e2e, Records: 206, Rate: 100, Producers: 4, Size: 100}.complete(0.5)
		f, err := measure(t.Context(), s, make(delayed))
		check(t, err)
		equal(t, fmt.Sprintf("%g %.3f %g", f["records"], f["seconds"], f["e2e_p99_ms"]), "100 0.993 3")
	})
}

func TestQuantiles(t *testing.T) {
	l, f := latencies{}, figures{}
	for ms := 1000; ms > 0; ms-- {
		l.add(time.Duration(ms) * time.Millisecond)
	}
	l.report(f, "")
	equal(t, fmt.Sprint(f), "map[max_ms:1000 p50_ms:500 p999_ms:999 p99_ms:990 settled_p99_ms:495]")
}

func TestReport(t *testing.T) {
	var lines []byte
	add := func(system, load string, turns ...float64) {
		for _, ms := range turns {
			r := result{origin: origin{System: system, Title: system, Scale: 1}, Load: load, Mode: e2e,
				Figures: figures{"e2e_p50_ms": ms, "e2e_p99_ms": 1000 * ms, "records_per_s": 500}}
			if ms == 0 {
				r.Error = "too slow"
			}
			line, _ := json.Marshal(r)
			lines = append(append(lines, line...), '\n')
		}
	}
	add("a", "sweep-2000", 4)
	add("a", "sweep-500", 9, 1, 2)
	add("b&c", "sweep-500", 3, 0, 5)
	add("b&c", "sweep-9000", 0)
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, resultsFile), lines, 0o644))
	check(t, run([]string{"-report", "-out", dir, "-against", "a"}))
	contains(t, contents(filepath.Join(dir, "tables.md")), `Medians of 3.

| | a | b&c |
|---|---:|---:|
| 500 records/s | 2.0 / 2,000 | 4.0 (2.00) / 4,000 (2.00); 1 of 3 failed |
| 2,000 records/s | 4.0 / 4,000; median of 1 | not run |
| 9,000 records/s | not run | failed |
`)
	var plot struct {
		Marks []struct {
			Fill string `xml:"fill,attr"`
		} `xml:"g>g>circle"`
	}
	check(t, xml.Unmarshal([]byte(contents(filepath.Join(dir, plotFile))), &plot))
	equal(t, fmt.Sprint(plot.Marks), "[{inherit} {white} {white} {inherit} {white} {white}]")
}

func TestResultsDoNotMix(t *testing.T) {
	rs := results{systems: []origin{{System: "a"}}}
	for _, o := range []origin{{System: "a", Version: "2"}, {System: "b", Machine: "other"}, {System: "b", Scale: 2}} {
		contains(t, fmt.Sprint(rs.admit(o)), "use another -out")
	}
}
