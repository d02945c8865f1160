package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

const (
	plotFile                = "latency.svg"
	panelWidth, panelHeight = 370, 280
)

// colors are Okabe and Ito's, which readers with color blindness can tell apart.
var colors = []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000"}

// An axis is logarithmic.
type axis struct{ low, high, pixels float64 }

func (a axis) at(v float64) float64 { return a.pixels * math.Log(v/a.low) / math.Log(a.high/a.low) }

type point struct {
	rate, ms float64
	behind   bool
}

func (rs results) curve(system, quantile string) (points []point) {
	for _, rate := range rs.sizes("sweep") {
		load := fmt.Sprint("sweep-", rate)
		if s := rs.summarize(system, load, e2e, "e2e_"+quantile+"_ms"); s.median > 0 {
			reached := rs.summarize(system, load, e2e, "records_per_s").median
			points = append(points, point{float64(rate), s.median, s.failed > 0 || reached < 0.9*float64(rate)})
		}
	}
	return points
}

// plot draws the sweep as SVG, with p50 and p99 side by side. Without a sweep it returns nothing.
func (rs results) plot() string {
	var systems []origin
	y := axis{1, 10, panelHeight}
	for _, s := range rs.systems {
		points := append(rs.curve(s.System, "p50"), rs.curve(s.System, "p99")...)
		for _, p := range points {
			y.low, y.high = min(y.low, p.ms/1.3), max(y.high, p.ms*1.3)
		}
		if len(points) > 0 {
			systems = append(systems, s)
		}
	}
	if len(systems) == 0 {
		return ""
	}
	var b strings.Builder
	height := 410 + (len(systems)+3)/4*22
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="900" height="%d" viewBox="0 0 900 %[1]d" font-family="sans-serif" font-size="12">
<title>Latency against load</title>
<rect width="900" height="%[1]d" fill="white"/>
`, height)
	styles := lineStyles(systems)
	for i, quantile := range []string{"p50", "p99"} {
		fmt.Fprintf(&b, "<g transform='translate(%d %d)'>\n", 60+445*i, 40+panelHeight)
		rs.panel(&b, quantile, y, systems, styles)
		b.WriteString("</g>\n")
	}
	for i, s := range systems {
		left, top := float64(60+i%4*205), float64(386+i/4*22)
		fmt.Fprintf(&b, "<path d='M%g %gh34' %s/>\n", left, top, styles[i])
		label(&b, left+42, top+4, "start", s.Title)
	}
	label(&b, 60, float64(height-14), "start", "Solid: syncs before it acknowledges. Dashed: does not. Hollow: reached less than 90% of the rate, or failed in a turn.")
	return b.String() + "</svg>\n"
}

// lineStyles gives one color to a program with and without syncs, and dashes to the latter.
func lineStyles(systems []origin) (styles []string) {
	color := map[string]string{}
	for _, s := range systems {
		program := strings.TrimSuffix(strings.TrimSuffix(s.System, "-sync"), "-replicated")
		if color[program] == "" {
			color[program] = colors[len(color)%len(colors)]
		}
		style := fmt.Sprintf("stroke='%s' fill='%[1]s' stroke-width='2'", color[program])
		if !s.Syncs {
			style += " stroke-dasharray='6 4'"
		}
		styles = append(styles, style)
	}
	return styles
}

// panel draws one quantile, with the origin at its lower left corner.
func (rs results) panel(b *strings.Builder, quantile string, y axis, systems []origin, styles []string) {
	rates := rs.sizes("sweep")
	x := axis{float64(rates[0]) / 1.2, float64(rates[len(rates)-1]) * 1.2, panelWidth}
	label(b, 0, -panelHeight-12, "start", "Milliseconds from producer to consumer, "+quantile)
	label(b, panelWidth/2, 38, "middle", "Records of 1 KiB offered each second")
	for _, rate := range rates {
		fmt.Fprintf(b, "<path d='M%.1f 0v-%d' stroke='#e4e4e4'/>\n", x.at(float64(rate)), panelHeight)
		label(b, x.at(float64(rate)), 18, "middle", digits(rate))
	}
	for _, ms := range []float64{0.1, 0.3, 1, 3, 10, 30, 100, 300, 1000, 3000, 10_000, 30_000} {
		if y.low <= ms && ms <= y.high {
			fmt.Fprintf(b, "<path d='M0 %.1fh%d' stroke='#e4e4e4'/>\n", -y.at(ms), panelWidth)
			label(b, -6, 4-y.at(ms), "end", fmt.Sprint(ms))
		}
	}
	fmt.Fprintf(b, "<path d='M0 -%dV0H%d' stroke='#666' fill='none'/>\n", panelHeight, panelWidth)
	for i, s := range systems {
		var line, marks string
		for _, p := range rs.curve(s.System, quantile) {
			fill := "inherit"
			if p.behind {
				fill = "white"
			}
			line += fmt.Sprintf("%.1f,%.1f ", x.at(p.rate), -y.at(p.ms))
			marks += fmt.Sprintf("<circle cx='%.1f' cy='%.1f' r='3' fill='%s' stroke-dasharray='none'/>\n", x.at(p.rate), -y.at(p.ms), fill)
		}
		fmt.Fprintf(b, "<g %s><polyline points='%s' fill='none'/>\n%s</g>\n", styles[i], line, marks)
	}
}

func label(b *strings.Builder, x, y float64, anchor, text string) {
	fmt.Fprintf(b, "<text x='%.1f' y='%.1f' text-anchor='%s'>%s</text>\n", x, y, anchor, html.EscapeString(text))
}
