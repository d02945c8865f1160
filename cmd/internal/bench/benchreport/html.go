package benchreport

import (
	"bytes"
	_ "embed" // for the template
	"fmt"
	"html/template"
	"slices"
	"strconv"

	"github.com/millrace/millrace/cmd/internal/bench"
)

// Opening is how every report begins. It tells one from a file that must not be overwritten.
const Opening = "<!DOCTYPE html>\n<html lang=\"en\" class=\"millrace-bench\">"

// MaxRuns is how many runs of one load the plots can tell apart.
const MaxRuns = 6

//go:embed report.html
var pageTemplate string

type page struct {
	Sections []section
	// Setups has a run for each different name and Setup.
	Setups    []styled
	FullSpeed bool // some run was
}

type section struct {
	Group
	Styled []styled
	// Commands has a run for each different command and Settings.
	Commands []styled
	Charts   []chart
}

// styled is a run with its main latency, and the number of its color and dashes.
type styled struct {
	Named
	Style   int
	Latency string
	Main    bench.Percentiles
}

// latencyMeanings explain bench.LatencyNames.
var latencyMeanings = map[string]string{
	"end_to_end":     "until a consumer has the record",
	"acknowledge":    "until the producer has the acknowledgement",
	"send_delay":     "until the client takes a record that is due",
	"poll":           "a consumer's wait for its next records",
	"commit_to_read": "from the commit call until a consumer has all records",
	"commit":         "the commit call",
	"transaction":    "from the first record until the commit has returned",
}

// HTML returns the report. It is an error if a group has more than MaxRuns.
func HTML(groups []Group) ([]byte, error) {
	var p page
	var names []string // so that a name has one style throughout, as far as there are enough
	for _, g := range groups {
		if len(g.Runs) > MaxRuns {
			return nil, fmt.Errorf("%s has %d runs, and a report shows at most %d side by side", g.Load, len(g.Runs), MaxRuns)
		}
		s := section{Group: g}
		for _, n := range g.Runs {
			if !slices.Contains(names, n.Name) {
				names = append(names, n.Name)
			}
			r := styled{Named: n, Style: slices.Index(names, n.Name) % MaxRuns}
			for slices.ContainsFunc(s.Styled, func(o styled) bool { return o.Style == r.Style }) {
				r.Style = (r.Style + 1) % MaxRuns
			}
			r.Latency, r.Main = n.MainLatency()
			s.Styled, p.FullSpeed = append(s.Styled, r), p.FullSpeed || r.FullSpeed()
			if !slices.ContainsFunc(s.Commands, func(o styled) bool { return o.Command == r.Command && o.Settings() == r.Settings() }) {
				s.Commands = append(s.Commands, r)
			}
			if !slices.ContainsFunc(p.Setups, func(o styled) bool { return o.Name == r.Name && o.Setup == r.Setup }) {
				p.Setups = append(p.Setups, r)
			}
		}
		s.Charts = charts(s.Styled)
		p.Sections = append(p.Sections, s)
	}
	t, err := template.New("report").Funcs(template.FuncMap{
		"number": number, "percentiles": percentiles,
		"whole":        func(n int64) string { return separate(strconv.FormatInt(n, 10)) },
		"mega":         func(bytes float64) string { return number(bytes / 1e6) },
		"latencyNames": func() []string { return bench.LatencyNames[:] },
		"meaning":      func(name string) string { return latencyMeanings[name] },
	}).Parse(pageTemplate)
	if err != nil {
		return nil, err
	}
	out := bytes.NewBufferString(Opening + "\n")
	err = t.Execute(out, p)
	return out.Bytes(), err
}

// number is a figure for people: with three digits or more, and separators.
func number(f float64) string {
	switch {
	case f < 9.995:
		return fmt.Sprintf("%.2f", f)
	case f < 99.95:
		return fmt.Sprintf("%.1f", f)
	}
	return separate(fmt.Sprintf("%.0f", f))
}

func separate(digits string) string {
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}
