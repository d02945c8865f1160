package top

import (
	"strings"

	"github.com/charmbracelet/x/ansi"
)

// style is the parameters of an SGR sequence.
type style string

// The colors are of middle brightness and the background is never set, so they read on light and
// on dark terminals. None carries a meaning that the text does not have too. Bubble Tea reduces
// them to what the terminal has, and under NO_COLOR keeps only bold, faint and reverse.
const (
	plain    style = ""
	bold     style = "1"
	faint    style = "2"
	accent   style = "38;5;32"
	strong   style = "1;38;5;32"
	selected style = "1;7;38;5;32"
	good     style = "38;5;29"
	warning  style = "38;5;166"
	bad      style = "1;38;5;160"
)

func (s style) on(text string) string {
	if s == plain || text == "" {
		return text
	}
	return "\x1b[" + string(s) + "m" + text + ansi.ResetStyle
}

// ruler measures text as the terminal does. Terminals differ on emoji of several code points.
type ruler struct{ ansi.Method }

// cut shortens text to at most width cells.
func (r ruler) cut(text string, width int) string {
	if width <= 0 {
		return ""
	}
	return r.Truncate(text, width, "…")
}

// fit makes text exactly width cells wide.
func (r ruler) fit(text string, width int, right bool) string {
	text = r.cut(text, width)
	padding := spaces(width - r.StringWidth(text))
	if right {
		return padding + text
	}
	return text + padding
}

// spread puts left and right at the two ends of a line, and leaves right out if it has no room.
func (r ruler) spread(left, right string, width int) string {
	gap := width - r.StringWidth(left) - r.StringWidth(right)
	if gap < 2 {
		return r.cut(left, width)
	}
	return left + spaces(gap) + right
}

// list joins as many of the items as fit, and at least the first.
func (r ruler) list(items []string, separator string, width int) string {
	for len(items) > 1 && r.StringWidth(strings.Join(items, separator)) > width {
		items = items[:len(items)-1]
	}
	return r.cut(strings.Join(items, separator), width)
}

func spaces(n int) string { return strings.Repeat(" ", max(n, 0)) }

// box is a frame with a title at the left of its top edge and a note at the right.
type box struct {
	title, note string
	focused     bool
	lines       []string
}

// frame is how many cells a box takes from the width of its lines.
const frame = 4

func (r ruler) box(b box, width, height int) []string {
	edge := faint
	if b.focused {
		edge = accent
	}
	title, note := " "+r.cut(b.title, width-6)+" ", ""
	if b.note != "" && r.StringWidth(title+b.note)+7 <= width {
		note = " " + b.note + " "
	}
	rule := func(n int) string { return strings.Repeat("─", max(n, 0)) }
	lines := []string{edge.on("╭─") + title + edge.on(rule(width-4-r.StringWidth(title+note))) + note + edge.on("─╮")}
	for i := range height - 2 {
		line := ""
		if i < len(b.lines) {
			line = b.lines[i]
		}
		if !strings.HasPrefix(line, marker) {
			line = " " + line
		}
		lines = append(lines, edge.on("│")+r.fit(line, width-3, false)+" "+edge.on("│"))
	}
	return append(lines, edge.on("╰"+rule(width-2)+"╯"))
}

// marker begins the selected row, in the margin of its box.
var marker = strong.on("›")

// dots colors a graph, and makes its gaps faint.
func dots(line string, s style) string {
	var out strings.Builder
	for line != "" {
		rest := strings.TrimLeft(line, "·")
		values, _, _ := strings.Cut(rest, "·")
		out.WriteString(faint.on(line[:len(line)-len(rest)]) + s.on(values))
		line = rest[len(values):]
	}
	return out.String()
}
