package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

const resultsFile = "results.jsonl"

// figures are what a step has measured, by name.
type figures map[string]float64

// An origin says what was measured, and where.
type origin struct {
	System   string  `json:"system"`
	Title    string  `json:"title"`
	Version  string  `json:"version"`
	Settings string  `json:"settings"`
	Syncs    bool    `json:"syncs"`
	Machine  string  `json:"machine"`
	Scale    float64 `json:"scale"`
	Seconds  float64 `json:"seconds,omitempty"`
}

// A result is one line of the results file.
type result struct {
	Load    string `json:"load"`
	Mode    string `json:"mode"`
	Network string `json:"network,omitempty"` // empty without -rtt
	origin
	Figures figures `json:"figures,omitempty"`
	Error   string  `json:"error,omitempty"`
}

type results struct {
	systems []origin
	lines   []result
}

func readResults(name string) (rs results, err error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return rs, err
	}
	for line := range strings.Lines(string(text)) {
		var r result
		if err = json.Unmarshal([]byte(line), &r); err == nil {
			err = rs.admit(r.origin)
		}
		if err != nil {
			return rs, fmt.Errorf("%s:%d: %w", name, len(rs.lines)+1, err)
		}
		rs.lines = append(rs.lines, r)
	}
	return rs, nil
}

// admit adds a system, unless a table would then mix machines or scales, or a column versions.
func (rs *results) admit(o origin) error {
	for _, s := range rs.systems {
		if s == o {
			return nil
		}
		if s.System == o.System || s.Machine != o.Machine || s.Scale != o.Scale || s.Seconds != o.Seconds {
			return fmt.Errorf("results of %+v do not go with those of %+v; use another -out", o, s)
		}
	}
	rs.systems = append(rs.systems, o)
	return nil
}

// filter returns the results that keep accepts.
func (rs results) filter(keep func(result) bool) results {
	kept := results{systems: rs.systems}
	for _, r := range rs.lines {
		if keep(r) {
			kept.lines = append(kept.lines, r)
		}
	}
	return kept
}

// loopback returns the results of the runs without -rtt.
func (rs results) loopback() results {
	return rs.filter(func(r result) bool { return r.Network == "" })
}

// A summary is one figure of one system over its turns.
type summary struct {
	median        float64 // of the turns that did not fail
	turns, failed int
	measured      bool // one of those has the figure
}

func (rs results) summarize(system, load, mode, figure string) (s summary) {
	var values []float64
	for _, r := range rs.lines {
		if r.System == system && r.Load == load && r.Mode == mode {
			s.turns++
			if r.Error == "" {
				value, measured := r.Figures[figure]
				values = append(values, value)
				s.measured = s.measured || measured
			}
		}
	}
	s.failed = s.turns - len(values)
	if n := len(values); n > 0 {
		slices.Sort(values)
		s.median = (values[n/2] + values[(n-1)/2]) / 2
	}
	return s
}

// sizes returns the rates of "sweep" or the partition counts of "idle", in ascending order.
func (rs results) sizes(suite string) (sizes []int) {
	for _, r := range rs.lines {
		if n, err := strconv.Atoi(strings.TrimPrefix(r.Load, suite+"-")); err == nil {
			sizes = append(sizes, n)
		}
	}
	slices.Sort(sizes)
	return slices.Compact(sizes)
}
