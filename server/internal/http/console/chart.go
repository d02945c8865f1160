package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/http/history"
)

// charts is a block.
type charts []chart

// chart is a plot in a box of 100 by 100, which the page stretches. Its labels are text beside it, so they
// keep their size on every screen.
type chart struct {
	Title, Latest, Empty string
	Line, Area, Gaps     string // paths
	Y, X                 []string
	// Values has the text of each step, for the pointer. The last is at End, in milliseconds.
	Values    string
	End, Step int64
}

// visibleSteps returns 5, 15, 30 or 60 minutes: the least that shows all that the brokers have.
func visibleSteps(s *history.Series) int {
	first := slices.IndexFunc(s.Values[:], func(v float64) bool { return !math.IsNaN(v) })
	for _, steps := range []int{history.Steps / 12, history.Steps / 4, history.Steps / 2} {
		if first < 0 || history.Steps-first <= steps {
			return steps
		}
	}
	return history.Steps
}

func newChart(title string, s *history.Series, steps int, format func(float64) string) chart {
	values, partial := s.Values[history.Steps-steps:], s.Partial[history.Steps-steps:]
	top, minutes := axisTop(values), float64(steps)*history.Step.Minutes()
	c := chart{Title: title, Latest: format(values[steps-1]), Y: []string{format(top), format(top / 2), "0"},
		X: []string{fmt.Sprint(minutes, " min ago"), fmt.Sprint(minutes/2, " min"), "now"}, End: s.End.UnixMilli(), Step: history.Step.Milliseconds()}
	if c.Line, c.Area = paths(values, top); countIf(values, math.IsNaN) > steps-2 {
		c.Line, c.Area, c.Empty = "", "", "No history yet"
	}
	texts, width, begun := make([]string, steps), 100/float64(steps-1), false
	for i, v := range values {
		texts[i], begun = format(v), begun || !math.IsNaN(v)
		if partial[i] && begun {
			texts[i] += " (incomplete)"
			c.Gaps += fmt.Sprintf("M%.2f 0H%.2fV100H%.2[1]fz", max((float64(i)-0.5)*width, 0), min((float64(i)+0.5)*width, 100))
		}
	}
	c.Values = strings.Join(texts, "|")
	return c
}

// lagCharts returns a group's two charts. One that has no line to see says why.
func lagCharts(inRecords, inSeconds *history.Series, steps int) charts {
	explained := func(title string, s *history.Series, format func(float64) string, whyEmpty string) chart {
		c := newChart(title, s, steps, format)
		switch {
		case c.Empty == "":
		case s.Values[history.Steps-1] == 0:
			// The brokers keep no samples of a group until it lags.
			c.Empty = "No lag now. The chart begins once the group falls behind."
		default:
			c.Empty = whyEmpty
		}
		return c
	}

	return charts{
		explained("Lag in records", inRecords, amount, "No history yet. Lag is sampled every 30 s, and a restart loses the samples."),
		explained("Lag in time", inSeconds, span, "No history yet. It is sampled every 30 s, for an hour after somebody has opened this page."),
	}
}

// axisTop returns a round number, whose half is round too, above all values.
func axisTop(values []float64) float64 {
	highest := slices.MaxFunc(values, cmp.Compare) // for which NaN is the lowest
	if !(highest > 0) {
		return 2
	}
	unit := math.Pow(10, math.Floor(math.Log10(highest)))
	return 2 * unit * math.Ceil(1.05*highest/unit/2)
}

// paths returns the line through the values and the area below it, both broken where a value is missing.
func paths(values []float64, top float64) (line, area string) {
	x := func(i int) float64 { return 100 * float64(i) / float64(len(values)-1) }
	for i := 0; i < len(values); i++ {
		var points []byte
		first := i
		for ; i < len(values) && !math.IsNaN(values[i]); i++ {
			points = fmt.Appendf(points, " %.2f %.1f", x(i), 100-100*values[i]/top)
		}
		if i > first {
			line += fmt.Sprintf("M%sh0", points) // h0 makes a dot of a single point
			area += fmt.Sprintf("M%.2f 100%sV100z", x(first), points)
		}
	}
	return line, area
}

// sparkline shows the last quarter of an hour at most.
func sparkline(s *history.Series) cell {
	values := s.Values[history.Steps-min(visibleSteps(s), history.Steps/4):]
	path, _ := paths(values, axisTop(values))
	return cell{Spark: path}
}

// trafficCharts returns the rates of a topic, or with the zero id of all, and how many steps they show.
func (p *page) trafficCharts(topic segment.TopicID) (charts, int) {
	s := p.config.History.Series(p.ctx, history.Key{Kind: history.Records, Topic: topic},
		history.Key{Kind: history.BytesIn, Topic: topic}, history.Key{Kind: history.BytesOut, Topic: topic})
	steps := visibleSteps(s[0])
	return charts{newChart("Records produced", s[0], steps, rate), newChart("Bytes produced", s[1], steps, byteRate), newChart("Bytes consumed", s[2], steps, byteRate)}, steps
}
