package top

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cmd/internal/grouptext"
	"github.com/millrace/millrace/internal/rules"
)

func count(n int, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return fmt.Sprintf("%d %s", n, thing)
}

// scaled has about three digits and the first unit with which it is below a thousand.
func scaled(n Number, units ...string) string {
	if !n.known() {
		return "-"
	}
	figure, unit := rules.Scale(float64(n), units...)
	if unit != units[0] && figure < 99.95 {
		return fmt.Sprintf("%.1f%s", figure, unit)
	}
	return fmt.Sprintf("%.0f%s", figure, unit)
}

func showCount(n Number) string { return scaled(n, "", "k", "M", "G", "T") }

func showSize(n Number) string { return scaled(n, " B", " kB", " MB", " GB", " TB", " PB") }

// showRate does not round a trickle down to nothing.
func showRate(n Number) string {
	if n > 0 && n < 9.95 {
		return fmt.Sprintf("%.1f", max(float64(n), 0.1))
	}
	return showCount(n)
}

// showSeconds has the two largest units.
func showSeconds(n Number) string {
	switch s := int64(n); {
	case !n.known():
		return "-"
	case n > 0 && s == 0:
		return "<1s"
	case s < 10: // tenths would flicker
		return fmt.Sprintf("%ds", s)
	default:
		return grouptext.Age(time.Duration(s) * time.Second)
	}
}

func showAge(d time.Duration) string {
	return showSeconds(Number(max(d, 0).Round(time.Second).Seconds()))
}

func showNodes(nodes []int32) string {
	parts := make([]string, len(nodes))
	for i, node := range nodes {
		parts[i] = strconv.Itoa(int(node))
	}
	return strings.Join(parts, ",")
}

// blocks are the eighths of a cell, from none to all.
var blocks = []rune(" ▁▂▃▄▅▆▇█")

// peak is the highest of the last width values, which is the top of their graph.
func peak(history []Number, width int) (most Number) {
	for _, v := range history[max(len(history)-width, 0):] {
		if v > most {
			most = v
		}
	}
	return most
}

// graph draws the last width values, the newest at the right, from zero to their peak. Zero is
// the lowest block and anything more is higher; a value that is unknown is a dot.
func graph(history []Number, width, rows int) []string {
	most, eighths := peak(history, width), 8*rows
	if rows == 1 {
		eighths = 6 // leaves a gap to the graph in the row above
	}
	lines := make([]string, rows)
	for row := range lines {
		var line strings.Builder
		below := 8 * (rows - 1 - row)
		for i := len(history) - width; i < len(history); i++ {
			switch known := i >= 0 && history[i].known(); {
			case known:
				height := 1
				if history[i] > 0 {
					height += max(int(math.Round(float64(history[i]/most)*float64(eighths-1))), 1)
				}
				line.WriteRune(blocks[min(max(height-below, 0), 8)])
			case below == 0:
				line.WriteRune('·')
			default:
				line.WriteRune(' ')
			}
		}
		lines[row] = line.String()
	}
	return lines
}

// bar draws a share between 0 and 1.
func bar(share Number, width int) string {
	if !(share > 0) {
		return ""
	}
	return strings.Repeat("━", max(int(math.Round(float64(share)*float64(width))), 1))
}
