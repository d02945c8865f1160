package benchreport

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// released is a result in its first form.
const released = `{"mode": "e2e", "complete": true, "topic": {"name": "t", "partitions": 6, "replicas": 3}, "clients": 1, "rate": 1000,
"records": 2000, "bytes": 2048000, "seconds": 2, "records_per_second": 1000, "bytes_per_second": 1024000,
"latency_ms": {"end_to_end": {"count": 2000, "mean": 2, "p50": 1, "p90": 2, "p99": 10, "p999": 50, "max": 100}}}
`

// with returns released with more fields, which replace its own.
func with(fields string) string { return strings.TrimSuffix(released, "}\n") + "," + fields + "}\n" }

func read(t *testing.T, file, text string) []Run {
	t.Helper()
	runs, err := Read(strings.NewReader(text), file)
	if err != nil {
		t.Fatal(err)
	}
	return runs
}

func html(t *testing.T, text string) string {
	t.Helper()
	page, err := HTML(Compare(read(t, "a.json", text)))
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestRead(t *testing.T) {
	windows, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(released, "\n", "\r\n"))
	for text, want := range map[string]int{released: 1, windows: 1, "\ufeff" + released: 1, released + `{"runs": [` + released + "," + released + "]}": 3} {
		if runs := read(t, "f", text); len(runs) != want || runs[want-1].Latencies["end_to_end"].P99 != 10 {
			t.Errorf("%q has %+v", text, runs)
		}
	}
	for text, want := range map[string]string{
		"":                                     "it has no results",
		released[:100]:                         "it ends within a result",
		released + "\nTOPIC t":                 "line 5 is no JSON",
		with(`"started": "today"`):             `started is "today", want a time`,
		"[]":                                   "it has a JSON array where a result should be",
		released + `{"version": "1"}`:          "result 2 lacks one of mode,",
		with(`"seconds": "2"`):                 "seconds cannot be a JSON string",
		with(`"timeline": [{"p50_ms": 1e99}]`): "result 1 has the figure 1e+99,",
	} {
		if _, err := Read(strings.NewReader(text), "f"); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func TestCompare(t *testing.T) {
	mine := with(`"label": "mine"`)
	groups := Compare(slices.Concat(read(t, "a", mine+mine+with(`"load": "steady", "setup": {"software": "Millrace 1"}`)),
		read(t, "b", mine+with(`"clients": 2, "complete": false, "seconds": 9`))))
	var got []string
	for _, g := range groups {
		for _, r := range g.Runs {
			got = append(got, g.Load+"/"+r.Name)
		}
		got = append(got, g.Notes()...)
	}
	want := []string{"e2e/mine (a) (1)", "e2e/mine (a) (2)", "e2e/mine (b)", "e2e/b", "e2e: the runs differ in their settings.",
		"e2e, b: it was cut short; 1,000 records/s were asked for and not reached.", "steady/Millrace 1"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	if _, err := HTML(Compare(read(t, "a", strings.Repeat(released, MaxRuns+1)))); err == nil {
		t.Error("a plot has two runs in one style")
	}
}

func TestReportStandsAloneAndTextStaysText(t *testing.T) {
	const name = `"<b>a & b</b>"`
	page := html(t, with(strings.ReplaceAll(`"label": N, "load": N, "command": N, "topic": {"name": N}, "written": {"corpus": N},
		"setup": {"program": N, "software": N}`, "N", name)))
	if !strings.HasPrefix(page, Opening) || !strings.Contains(page, "<pre>&lt;b&gt;a &amp; b&lt;/b&gt;</pre>") {
		t.Error(page)
	}
	if found := regexp.MustCompile(`<b>|<script|<link|<img|src=|href="[^#]|url\(|@import|://|ZgotmplZ`).FindString(page); found != "" {
		t.Errorf("the report has %s", found)
	}
}

var plotted = regexp.MustCompile(`<g class="s\d"><path d="([^"]*)"/>((?:<circle)?)`)

func TestPlots(t *testing.T) {
	page := html(t, with(`"timeline": [{"seconds": 0.5, "records_per_second": 1000, "p50_ms": 1, "p99_ms": 10},
		{"seconds": 1, "records_per_second": 0}, {"seconds": 2, "records_per_second": 500, "p50_ms": 10, "p99_ms": 100}]`))
	var got []string
	for _, match := range plotted.FindAllStringSubmatch(page, -1) {
		got = append(got, match[1]+match[2])
	}
	// The axes reach to 2 s, 1,000 records/s, and from 1 to 100 ms. The stall has no latency.
	want := []string{"M152.5 10L243 190L424 100", "M62 190L152.5 162.9L243 100L333.5 37.1L424 10<circle", "M152.5 190L424 100", "M152.5 100L424 10"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestPlotsStayInTheirArea(t *testing.T) {
	for _, figure := range []float64{0, 1e-300, 0.001, 0.3, 1, 7, 1e6, maxFigure} {
		page := html(t, with(fmt.Sprintf(`"latency_ms": {"poll": {"count": 1, "p50": %g, "max": %[1]g}},
			"timeline": [{"seconds": %[1]g, "records_per_second": %[1]g, "p50_ms": %[1]g, "p99_ms": %[1]g}]`, figure))+with(`"latency_ms": {}`))
		for _, match := range plotted.FindAllStringSubmatch(page, -1) {
			for _, text := range strings.FieldsFunc(match[1], func(r rune) bool { return strings.ContainsRune("ML ", r) }) {
				if at, err := strconv.ParseFloat(text, 64); err != nil || !(at >= top && at <= right) {
					t.Errorf("%g is plotted as %s", figure, match[1])
				}
			}
		}
	}
}
