package top

import (
	"cmp"
	"slices"
	"strings"
)

// kind is what a column holds.
type kind int

const (
	words   kind = iota // at the left, sorted from A to Z
	name                // words that are cut when room is short
	ordinal             // a number at the right, sorted from the lowest
	amount              // a number at the right, sorted from the highest
	drawing             // a graph or a bar in the room that is left, not sorted
)

type column struct {
	title string
	kind  kind
	least int // the width it keeps while its values are short, so that columns do not jump
	spare int // the column with the highest is left out first when room is short; 0: never
}

type cell struct {
	text    string // escaped
	style   style
	value   Number   // what numbers are sorted by; of a bar, its share
	history []Number // of a graph
}

type row struct {
	id    string
	cells []cell
}

// table is what a pane shows.
type table struct {
	columns []column
	rows    []row
	empty   []string // is shown when there are no rows
	subject subject  // of a detail
}

// subject is the broker, topic or group whose partitions a table lists.
type subject struct {
	title string
	facts []string
	chart
}

// chart is a large graph.
type chart struct {
	unit    string
	history []Number
	show    func(Number) string
}

// order is how a table is sorted.
type order struct {
	column   int
	reversed bool
}

// sort keeps rows that are equal in the order of their first columns, and puts unknown values last.
func (t table) sort(o order) {
	slices.SortFunc(t.rows, func(a, b row) int {
		x, y := a.cells[o.column], b.cells[o.column]
		by := compare(t.columns[o.column].kind, x, y)
		if o.reversed && x.value.known() && y.value.known() {
			by = -by
		}
		if by != 0 {
			return by
		}
		return cmp.Or(compare(t.columns[0].kind, a.cells[0], b.cells[0]), compare(t.columns[1].kind, a.cells[1], b.cells[1]), cmp.Compare(a.id, b.id))
	})
}

func compare(k kind, a, b cell) int {
	switch k {
	case amount:
		return cmp.Compare(b.value, a.value)
	case ordinal:
		return cmp.Compare(-b.value, -a.value) // NaN stays the lowest, and so comes last
	}
	return cmp.Compare(a.text, b.text)
}

// The room of columns, in cells.
const (
	gap        = 2
	nameMost   = 48
	nameWanted = 24 // other columns are left out before a name is cut to less
)

// measure makes each column at least as wide as its cells.
func (t table) measure(r ruler) {
	for _, row := range t.rows {
		for i, c := range row.cells {
			if least := &t.columns[i].least; len(c.text) > *least { // no text has more cells than bytes
				*least = max(*least, r.StringWidth(c.text))
			}
		}
	}
}

// widths gives each column its width, and 0 to those that are left out.
func (t table) widths(o order, width int) []int {
	widths, natural := make([]int, len(t.columns)), make([]int, len(t.columns))
	free := width + gap
	for i, c := range t.columns {
		natural[i] = max(c.least, len(c.title))
		if i == o.column {
			natural[i] = max(natural[i], len(c.title)+1) // the arrow
		}
		if widths[i] = natural[i]; c.kind == name {
			widths[i] = min(natural[i], nameWanted)
		}
		free -= widths[i] + gap
	}
	for free < 0 {
		drop := -1
		for i, c := range t.columns {
			if widths[i] > 0 && c.spare > 0 && i != o.column && (drop < 0 || c.spare > t.columns[drop].spare) {
				drop = i
			}
		}
		if drop < 0 {
			break
		}
		free, widths[drop] = free+widths[drop]+gap, 0
	}
	grow := func(k kind, most int) {
		for i, c := range t.columns {
			if c.kind == k && widths[i] > 0 {
				to := max(widths[i]+free, 1)
				if k == name {
					to = min(to, natural[i], most)
				}
				free, widths[i] = free+widths[i]-to, to
			}
		}
	}
	grow(name, nameMost)
	grow(drawing, width)
	grow(name, width)
	return widths
}

// lines draws the header and so many rows from first on. The row at cursor is marked.
func (t table) lines(r ruler, o order, width, first, rows, cursor int) []string {
	widths := t.widths(o, width)
	join := func(draw func(i int, c column) string) string {
		var cells []string
		for i, c := range t.columns {
			if widths[i] > 0 {
				cells = append(cells, draw(i, c))
			}
		}
		return strings.Join(cells, spaces(gap))
	}
	lines := []string{join(func(i int, c column) string {
		if i != o.column {
			return faint.on(r.fit(c.title, widths[i], c.right()))
		}
		arrow := "↑"
		if (c.kind == amount) != o.reversed {
			arrow = "↓"
		}
		if c.right() {
			return bold.on(r.fit(arrow+c.title, widths[i], true))
		}
		return bold.on(r.fit(c.title+arrow, widths[i], false))
	})}
	for n := first; n < min(first+rows, len(t.rows)); n++ {
		line := join(func(i int, c column) string {
			cell := t.rows[n].cells[i]
			switch {
			case c.kind == drawing && cell.history != nil:
				return dots(graph(cell.history, widths[i], 1)[0], cell.style)
			case c.kind == drawing:
				return cell.style.on(r.fit(bar(cell.value, widths[i]), widths[i], false))
			case n == cursor && i == 0:
				cell.style = selected
			case n == cursor && (cell.style == plain || cell.style == faint):
				cell.style = bold
			}
			return cell.style.on(r.fit(cell.text, widths[i], c.right()))
		})
		if n == cursor {
			line = marker + line
		}
		lines = append(lines, line)
	}
	return lines
}

func (c column) right() bool { return c.kind == ordinal || c.kind == amount }
