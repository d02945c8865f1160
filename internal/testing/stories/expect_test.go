package stories

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/story"
)

func TestEachExpectationHasAMethod(t *testing.T) {
	for _, kind := range story.ExpectationKinds {
		if expectations[kind] == nil {
			t.Errorf("nothing judges %q", kind)
		}
	}
}

func TestMetricsAreSummedAndCompared(t *testing.T) {
	const pages = `# HELP millrace_sent_total Requests that were sent.
millrace_sent_total{peer="2"} 3
millrace_sent_total{peer="3"} 4
millrace_lost 4
millrace_lost_bytes 1e+06
`
	for comparison, holds := range map[string]bool{
		"sent_total >= 7":          true,
		"sent_total >= 8":          false,
		"sent_total.*peer=.3 <= 4": true,
		"sent_total <= 2 * lost":   true,
		"sent_total <= lost":       false,
		"missing <= 0":             false,
		"sent_total":               false,
	} {
		err := compareMetrics(comparison, pages)
		if (err == nil) != holds {
			t.Errorf("%q gives the error %v", comparison, err)
		}
	}
}

func TestGapsAreAllowedThoseOfTheMachine(t *testing.T) {
	const ms = time.Millisecond
	p := &player{notes: notes{gaps: map[string][]time.Duration{
		"kill":    {900 * ms, 100 * ms, 750 * ms},
		calmLabel: {100 * ms, 10 * ms, 60 * ms},
	}}}

	for _, c := range []struct {
		kind             story.Kind
		statistic, label string
		holds            bool
	}{
		{story.ExpectGaps, story.Median, "kill", false},
		{story.ExpectGapsBeyond, story.Median, "kill", true},
		{story.ExpectGapsBeyond, story.Longest, "kill", false},
		{story.ExpectGaps, story.Longest, calmLabel, true},
		{story.ExpectGaps, story.Longest, "stop", false},
	} {
		step := story.Step{Kind: c.kind, Statistic: c.statistic, Label: c.label, Duration: 700 * ms}
		err := expecter{p.newWatcher(), step}.gaps(t.Context())
		if (err == nil) != c.holds {
			t.Errorf("%q gives the error %v", step, err)
		}
	}
}
