package benchreport

import (
	"fmt"
	"math"
	"strconv"

	"github.com/millrace/millrace/cmd/internal/bench"
)

// The edges of a plot's area, within the viewBox that report.html gives it.
const left, right, top, bottom = 62.0, 424.0, 10.0, 190.0

// chart is a plot in the coordinates of its SVG.
type chart struct {
	Title, Unit string // Unit is that of the x axis
	X, Y        []tick
	Lines       []line
}

type tick struct {
	At   float64
	Text string
}

// line is the values of one run.
type line struct {
	Style int
	Path  string
	Dots  []point
}

type point struct{ X, Y float64 }

// axis maps the values from its first tick up to high to coordinates.
type axis struct {
	ticks    []float64
	high     float64
	log      bool
	from, to float64
}

// linearAxis reaches from 0 to most, with ticks at round steps.
func linearAxis(most, from, to float64) axis {
	most = max(most, 0.004)
	step := math.Pow(10, math.Floor(math.Log10(most/6)))
	for _, times := range []float64{1, 2, 5, 10} {
		if most <= 6*step*times {
			step *= times
			break
		}
	}
	a := axis{high: most, from: from, to: to}
	for i := 0.0; i*step <= most; i++ {
		a.ticks = append(a.ticks, i*step)
	}
	return a
}

// logAxis covers the milliseconds from least to most, since one run can be a hundred times as slow
// as another.
func logAxis(least, most float64) axis {
	least = max(least, 0.001)
	most = max(most, 1.5*least)
	steps := []float64{1, 2, 5}
	if most > 200*least {
		steps = steps[:1]
	}
	a := axis{log: true, from: bottom, to: top}
	for power := -3; ; power++ {
		for _, step := range steps {
			value := step * math.Pow10(power)
			if value <= least {
				a.ticks = nil
			}
			if a.ticks = append(a.ticks, value); value >= most {
				a.high = value
				return a
			}
		}
	}
}

func (a axis) at(value float64) float64 {
	low, high := a.ticks[0], a.high
	share := (value - low) / (high - low)
	if a.log {
		share = math.Log(max(value, low)/low) / math.Log(high/low)
	}
	return math.Round(10*(a.from+share*(a.to-a.from))) / 10
}

func (a axis) labels() (ticks []tick) {
	for _, value := range a.ticks {
		text := number(value)
		if value < 100 {
			text = strconv.FormatFloat(value, 'g', 3, 64)
		} else if !a.log && a.high >= 1e6 {
			text = fmt.Sprintf("%g M", value/1e6)
		}
		ticks = append(ticks, tick{a.at(value), text})
	}
	return ticks
}

// draw adds a line through points. A single one is always a dot, or it would not show.
func (c *chart) draw(style int, x, y axis, points []point, dotted bool) {
	if len(points) == 0 {
		return
	}
	l, verb := line{Style: style}, "M"
	for _, p := range points {
		p = point{x.at(p.X), y.at(p.Y)}
		l.Path, verb = l.Path+fmt.Sprintf("%s%g %g", verb, p.X, p.Y), "L"
		if dotted || len(points) == 1 {
			l.Dots = append(l.Dots, p)
		}
	}
	c.Lines = append(c.Lines, l)
}

// percentileNames are those of percentiles.
var percentileNames = []string{"p50", "p90", "p99", "p99.9", "max"}

func percentiles(p bench.Percentiles) []float64 { return []float64{p.P50, p.P90, p.P99, p.P999, p.Max} }

// axes returns those of the time, the rate and the latency, which all plots of a load share.
func axes(runs []styled) (time, rate, latency axis) {
	var longest, fastest, most float64
	least := maxFigure
	for _, r := range runs {
		if r.Latency != "" {
			least, most = min(least, r.Main.P50), max(most, r.Main.Max)
		}
		for _, i := range r.Timeline {
			longest, fastest, most = max(longest, i.Seconds), max(fastest, i.RecordsPerSecond), max(most, i.P99)
			if i.P50 > 0 {
				least = min(least, i.P50)
			}
		}
	}
	return linearAxis(longest, left, right), linearAxis(max(fastest, 1), bottom, top), logAxis(min(least, most), most)
}

// charts returns the plots of a load that have something to show.
func charts(runs []styled) (all []chart) {
	time, rate, latency := axes(runs)
	overTime := func(title string, y axis, value func(bench.Interval) float64) chart {
		c := chart{Title: title, Unit: "seconds", X: time.labels(), Y: y.labels()}
		for _, r := range runs {
			var points []point
			for _, interval := range r.Timeline {
				if v := value(interval); v > 0 || !y.log { // a stall has a rate, and no latency
					points = append(points, point{interval.Seconds, v})
				}
			}
			c.draw(r.Style, time, y, points, false)
		}
		return c
	}
	spread := chart{Title: "Latency percentiles, ms", Y: latency.labels()}
	ranks := axis{ticks: []float64{0}, high: float64(len(percentileNames) - 1), from: left, to: right}
	for i, name := range percentileNames {
		spread.X = append(spread.X, tick{ranks.at(float64(i)), name})
	}
	for _, r := range runs {
		var points []point
		for i, ms := range percentiles(r.Main) {
			points = append(points, point{float64(i), ms})
		}
		if r.Latency != "" {
			spread.draw(r.Style, ranks, latency, points, true)
		}
	}
	for _, c := range []chart{
		overTime("Records a second", rate, func(i bench.Interval) float64 { return i.RecordsPerSecond }), spread,
		overTime("Latency over time: p50, ms", latency, func(i bench.Interval) float64 { return i.P50 }),
		overTime("Latency over time: p99, ms", latency, func(i bench.Interval) float64 { return i.P99 }),
	} {
		if len(c.Lines) > 0 {
			all = append(all, c)
		}
	}
	return all
}
