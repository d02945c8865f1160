package top

import (
	"fmt"
	"slices"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"

	"github.com/millrace/millrace/internal/recordtext"
)

// The sizes that decide what is drawn, in cells.
const (
	leastWidth  = 30
	leastHeight = 7
	outerRows   = 3  // the title, the health line and the keys
	tableFrame  = 3  // the edges of a box and the header of its table
	stackHeight = 18 // from here on all panes are shown
	graphHeight = 32 // from here on the cluster's graph is, too
)

// late is how long after it was due a reading is missed.
const late = 2 * patience

// View implements tea.Model.
func (m *model) View() tea.View {
	v := tea.NewView(strings.Join(m.lines(), "\n"))
	v.AltScreen = true
	return v
}

// lines is the screen: at most height lines of at most width cells.
func (m *model) lines() []string {
	if m.width < leastWidth || m.height < leastHeight {
		lines := []string{m.healthLine(), m.cut(fmt.Sprintf("needs %dx%d", leastWidth, leastHeight), m.width), m.cut("q quits", m.width)}
		return lines[:min(len(lines), m.height)]
	}
	var body []string
	if m.inHelp {
		body = m.box(m.help(), m.width, m.height-outerRows)
	} else {
		body = m.body()
	}
	return append(append([]string{m.titleLine(), m.healthLine()}, body...), m.keysLine())
}

func (m *model) body() (lines []string) {
	tables := m.tables()
	heights := m.heights(tables)
	if rows := m.graphRows(); rows > 0 {
		c := rateChart(m.shown.history)
		if m.inDetail {
			c = tables[detailPane].subject.chart
		}
		lines = m.box(m.graphBox(c, rows-2), m.width, rows)
	}
	lines = m.faded(lines, m.sampleIsOld())
	for pane, height := range heights {
		if height == 0 {
			continue
		}
		old := m.sampleIsOld() || m.showsGroups(pane) && m.overdue(m.tracker.snapshot.groupsTime)
		lines = append(lines, m.faded(m.box(m.paneBox(pane, tables[pane], height-tableFrame), m.width, height), old)...)
	}
	return lines
}

// faded takes the colors from old data, so that a green "up" cannot pass for current.
func (m *model) faded(lines []string, old bool) []string {
	for i := 1; old && i < len(lines)-1; i++ {
		lines[i] = faint.on(ansi.Strip(lines[i]))
	}
	return lines
}

func (m *model) overdue(at time.Time) bool { return !at.IsZero() && m.now.Sub(at) > m.interval+late }

func (m *model) sampleIsOld() bool { return m.sampleErr != nil || m.overdue(m.tracker.snapshot.Time) }

// showsGroups reports whether a pane has its data from the readings of groups.
func (m *model) showsGroups(pane int) bool {
	return pane == groupsPane || pane == detailPane && m.focus == groupsPane
}

// graphRows is the height of the box with the large graph, 0 if there is none.
func (m *model) graphRows() int {
	if m.inDetail && m.height >= stackHeight && m.table(detailPane).subject.show != nil || !m.inDetail && !m.zoomed && m.height >= graphHeight {
		return min(m.height/5+1, 10)
	}
	return 0
}

// heights shares the screen among the panes, a row at a time to each that has more to show. What
// is left goes to topics and groups.
func (m *model) heights(tables [detailPane + 1]table) (heights [detailPane + 1]int) {
	free := m.height - outerRows - m.graphRows()
	if m.inDetail || m.zoomed || m.height < stackHeight {
		heights[m.active()] = free
		return heights
	}
	heights = [...]int{tableFrame + 1, tableFrame + 2, tableFrame + 2, 0}
	free -= heights[brokersPane] + heights[topicsPane] + heights[groupsPane]
	for before := 0; free != before; {
		before = free
		for pane := range detailPane {
			if free > 0 && heights[pane]-tableFrame < len(tables[pane].rows) {
				heights[pane]++
				free--
			}
		}
	}
	heights[topicsPane] += free - free/2
	heights[groupsPane] += free / 2
	return heights
}

func (m *model) graphBox(d chart, rows int) box {
	width := m.width - frame
	b := box{title: bold.on(d.unit), lines: graph(d.history, width, rows)}
	for i, line := range b.lines {
		b.lines[i] = dots(line, accent)
	}
	b.note = faint.on("peak ") + d.show(peak(d.history, width))
	return b
}

func (m *model) paneBox(pane int, t table, rows int) box {
	p := &m.panes[pane]
	p.settle(t, rows)
	b := box{title: m.paneTitle(pane), focused: pane == m.active()}
	switch {
	case m.showsGroups(pane) && !m.paused && !m.sampleIsOld() && m.overdue(m.shown.groupsTime):
		b.note = warning.on(showAge(m.now.Sub(m.shown.groupsTime)) + " old")
	case pane == groupsPane && m.lagsErr != nil && !m.sampleIsOld():
		b.note = warning.on("incomplete")
	case len(t.rows) > rows:
		b.note = faint.on(fmt.Sprintf("%d-%d of %d", p.first+1, p.first+rows, len(t.rows)))
	}
	switch unread := pane == groupsPane && m.shown.groupsTime.IsZero(); {
	case unread && m.lagsErr != nil:
		t.empty = []string{"The groups cannot be read:", recordtext.Escape(reason(m.lagsErr))}
	case unread || m.shown.Time.IsZero():
		t.empty = []string{"Reading…"}
	}
	if len(t.rows) == 0 {
		b.lines = make([]string, max(rows+1-len(t.empty), 0)/2)
		for _, line := range t.empty {
			b.lines = append(b.lines, spaces((m.width-frame-m.StringWidth(line))/2)+faint.on(line))
		}
		return b
	}
	cursor := -1
	if b.focused {
		cursor = p.cursor
	}
	b.lines = t.lines(m.ruler, p.order, m.width-frame, p.first, rows, cursor)
	return b
}

func (m *model) paneTitle(pane int) string {
	if pane == detailPane {
		d := m.table(pane).subject
		return m.list(append([]string{strong.on(d.title)}, d.facts...), faint.on(" · "), m.width-6)
	}
	names, s := []string{"Brokers", "Topics", "Groups"}, bold
	if pane == m.focus {
		s = strong
	}
	title := faint.on(fmt.Sprint(pane+1, " ")) + s.on(names[pane])
	if m.filter != "" && pane != brokersPane {
		title += " " + warning.on("/"+m.filter)
	}
	return title
}

func (m *model) titleLine() string {
	right := faint.on(fmt.Sprintf("every %s  ", m.interval)) + m.now.Format(time.TimeOnly)
	left := " " + bold.on("millrace top") + "  "
	if m.paused {
		right = (warning + ";1;7").on(" paused ")
		if !m.shown.Time.IsZero() {
			right += " " + m.shown.Time.Format(time.TimeOnly)
		}
	}
	if room := m.width - 1 - m.StringWidth(right) - 2; m.StringWidth(left) > room && m.paused {
		left = ""
	} else {
		left += faint.on(m.cut(m.address, room-m.StringWidth(left)))
	}
	return m.spread(left, right, m.width-1)
}

// healthLine says how the cluster is. That it is lost is said also while the screen is paused.
func (m *model) healthLine() string {
	s, state, facts := m.shown, "", []string{}
	switch {
	case m.sampleIsOld():
		state = bad.on("✗ no answer")
		if !s.Time.IsZero() {
			facts = append(facts, "data is "+showAge(m.now.Sub(s.Time))+" old")
		}
		if m.sampleErr != nil {
			facts = append(facts, m.cut(recordtext.Escape(reason(m.sampleErr)), m.width-35))
		}
		facts = append(facts, "trying again")
	case s.Time.IsZero():
		state = faint.on("○ connecting")
	case !s.Health.Healthy:
		state, facts = bad.on("▲ not healthy"), s.Health.Problems()
	default:
		topics, partitions := 0, 0
		for _, t := range s.Topics {
			if !t.internal {
				topics, partitions = topics+1, partitions+t.Partitions
			}
		}
		state = (good + ";1").on("● healthy")
		facts = []string{showRate(s.Rate) + " records/s", count(len(s.Brokers), "broker"), count(topics, "topic"), count(partitions, "partition"), count(len(s.Groups), "group")}
	}
	for _, permission := range s.Denied {
		facts = slices.Insert(facts, min(len(facts), 1), "no sizes without "+permission)
	}
	return m.list(append([]string{" " + state}, facts...), faint.on(" · "), m.width)
}

func (m *model) keysLine() string {
	keys := []string{"q quit", "? help", "tab pane", "enter details", "/ filter", "s sort", "p pause", "z zoom"}
	switch {
	case m.typing:
		shown := m.TruncateLeft(m.filter, m.StringWidth(m.filter)-(m.width-5), "")
		return m.spread(" "+strong.on("/")+shown+selected.on(" "), faint.on("enter keeps it, esc clears it"), m.width-1)
	case m.inHelp:
		keys = []string{"q quit", "esc back"}
	case m.inDetail:
		keys = []string{"q quit", "? help", "esc back", "↑↓ scroll", "s sort", "r reverse", "p pause"}
	}
	for i, key := range keys {
		key, action, _ := strings.Cut(key, " ")
		if key == "p" && m.paused {
			action = "go on"
		}
		keys[i] = strong.on(key) + " " + faint.on(action)
	}
	return " " + m.list(keys, "  ", m.width-1)
}

func (m *model) help() box {
	b := box{title: strong.on("Help"), focused: true}
	for _, entry := range [][2]string{
		{"tab, 1 2 3", "go to the next pane, or to one by its number"},
		{"↑ ↓, k j", "select a row; also PgUp, PgDn, Home, End"},
		{"enter, esc", "show the partitions of the row, go back"},
		{"/", "filter topics and groups by a part of the name"},
		{"s, r", "sort by the next column, reverse the order"},
		{"p, space", "pause the screen, go on"},
		{"z", "give the pane the whole screen"},
		{"i", "show the cluster's internal topics"},
		{"q", "quit"},
		{},
		{"REC/S", fmt.Sprintf("records written a second, over the last %s", rateWindow)},
		{"SIZE", "on disk; of a topic, one replica of each partition"},
		{"LAG", "records after the group's committed offsets"},
		{"BEHIND", "the age of the oldest of those records"},
		{"TREND", fmt.Sprintf("where the lag went in the last %s", trendWindow)},
		{"HISTORY", "rate or lag, from zero to the row's peak; · is no reading"},
	} {
		b.lines = append(b.lines, strong.on(m.fit(entry[0], 12, false))+entry[1])
	}
	return b
}
