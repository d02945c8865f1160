package top

import (
	"slices"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/x/ansi"

	"github.com/millrace/millrace/internal/recordtext"
)

// The messages that bring the outside to the model.
type (
	sampleMsg struct {
		at     time.Time
		sample sample
		err    error
	}
	groupsMsg struct {
		at     time.Time
		groups []Group
		err    error
	}
	clockMsg time.Time
)

// The panes, from top to bottom, and the detail that covers them.
const (
	brokersPane = iota
	topicsPane
	groupsPane
	detailPane
)

// pane is where the user is in a table.
type pane struct {
	order
	cursor, first int
	// follows is the id of the selected row, which the cursor stays with when rows change places.
	// At the top of a table it stays at the top.
	follows string
}

// model is the state of the screen.
type model struct {
	address  string
	interval time.Duration

	tracker            tracker
	sampleErr, lagsErr error // of the latest readings
	now                time.Time
	shown              Snapshot // the tracker's, unless paused

	ruler
	width, height int
	panes         [detailPane + 1]pane
	focus         int    // one of the three panes
	opened        string // the id of the focused pane's row whose detail is shown
	filter        string

	inDetail, inHelp, typing bool
	paused, zoomed, internal bool

	// built are the tables as long as only the cursor or the clock moves, so that scrolling through
	// thousands of rows does not format them all for each key.
	built [detailPane + 1]*table
}

func newModel(address string, interval time.Duration, now time.Time) *model {
	m := &model{address: recordtext.Escape(address), interval: interval, now: now, focus: topicsPane, ruler: ruler{ansi.WcWidth}}
	m.panes[brokersPane].column, m.panes[topicsPane].column, m.panes[groupsPane].column = byNode, byRate, byLag
	return m
}

// Init implements tea.Model.
func (m *model) Init() tea.Cmd { return nil }

// Update implements tea.Model.
func (m *model) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	var cmd tea.Cmd
	switch msg := msg.(type) {
	case clockMsg:
		m.now = time.Time(msg)
		return m, nil
	case sampleMsg:
		if m.now, m.sampleErr = msg.at, msg.err; msg.err != nil {
			m.tracker.missSample()
		} else {
			m.tracker.addSample(msg.at, msg.sample)
		}
	case groupsMsg:
		m.now, m.lagsErr = msg.at, msg.err
		m.tracker.addGroups(msg.at, msg.groups, msg.err == nil)
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case tea.ModeReportMsg: // on this answer Bubble Tea's renderer begins to measure graphemes
		if msg.Mode == ansi.ModeUnicodeCore && (msg.Value.IsSet() || msg.Value == ansi.ModeReset) {
			m.Method = ansi.GraphemeWidth
		}
	case tea.PasteMsg:
		if m.typing {
			m.setFilter(m.filter + msg.Content)
		}
	case tea.KeyPressMsg:
		if !m.inHelp && (!m.typing || msg.Text == "") && m.scroll(msg.String()) {
			return m, nil
		}
		cmd = m.press(msg)
	}
	clear(m.built[:])
	if !m.paused {
		m.shown = m.tracker.snapshot
	}
	return m, cmd
}

func (m *model) press(key tea.KeyPressMsg) tea.Cmd {
	switch name := key.String(); {
	case name == "ctrl+c":
		return tea.Interrupt
	case name == "ctrl+z":
		return tea.Suspend
	case name == "ctrl+l":
		return tea.ClearScreen
	case m.typing:
		m.edit(key)
	case name == "q":
		return tea.Quit
	case m.inHelp:
		m.inHelp = false
	case m.inDetail || !m.choose(name):
		m.command(name)
	}
	return nil
}

// edit handles a key while the filter is being typed.
func (m *model) edit(key tea.KeyPressMsg) {
	switch key.String() {
	case "enter":
		m.typing = false
	case "esc":
		m.typing = false
		m.setFilter("")
	case "ctrl+u":
		m.setFilter("")
	case "backspace", "ctrl+h":
		letters := []rune(m.filter)
		m.setFilter(string(letters[:max(len(letters)-1, 0)]))
	default:
		if key.Text != "" {
			m.setFilter(m.filter + key.Text)
		}
	}
}

func (m *model) setFilter(filter string) {
	m.filter = recordtext.Escape(filter)
	m.panes[topicsPane].toTop()
	m.panes[groupsPane].toTop()
}

func (p *pane) toTop() { *p = pane{order: p.order} }

// active is the pane that keys act on.
func (m *model) active() int {
	if m.inDetail {
		return detailPane
	}
	return m.focus
}

// scroll moves the cursor, and reports whether the key is one that does.
func (m *model) scroll(key string) bool {
	const far = 1 << 30
	page := max(m.heights(m.tables())[m.active()]-tableFrame, 1)
	by, ok := map[string]int{
		"up": -1, "k": -1, "down": 1, "j": 1, "pgup": -page, "ctrl+b": -page, "pgdown": page, "ctrl+f": page,
		"home": -far, "g": -far, "end": far, "G": far,
	}[key]
	if p, t := &m.panes[m.active()], m.table(m.active()); ok && len(t.rows) > 0 {
		p.settle(t, page)
		p.cursor, p.follows = min(max(p.cursor+by, 0), len(t.rows)-1), ""
		if p.cursor > 0 {
			p.follows = t.rows[p.cursor].id
		}
	}
	return ok
}

// settle finds the selected row again, and scrolls as little as shows it among so many rows.
func (p *pane) settle(t table, rows int) {
	if i := slices.IndexFunc(t.rows, func(r row) bool { return r.id == p.follows }); i >= 0 && p.follows != "" {
		p.cursor = i
	}
	p.cursor = max(min(p.cursor, len(t.rows)-1), 0)
	p.first = max(min(p.first, p.cursor, len(t.rows)-rows), p.cursor-rows+1, 0)
}

// choose handles the keys that only the three panes have, and reports whether the key is one.
func (m *model) choose(key string) bool {
	switch key {
	case "tab", "right", "l":
		m.focus = (m.focus + 1) % detailPane
	case "shift+tab", "left", "h":
		m.focus = (m.focus + detailPane - 1) % detailPane
	case "1", "2", "3":
		m.focus = int(key[0] - '1')
	case "z":
		m.zoomed = !m.zoomed
	case "/":
		m.typing = true
		if m.focus == brokersPane {
			m.focus = topicsPane
		}
	case "enter":
		if p, t := m.panes[m.focus], m.table(m.focus); len(t.rows) > 0 {
			p.settle(t, 1)
			m.inDetail, m.opened, m.panes[detailPane] = true, t.rows[p.cursor].id, pane{}
		}
	default:
		return false
	}
	return true
}

func (m *model) command(key string) {
	p := &m.panes[m.active()]
	switch key {
	case "?":
		m.inHelp = true
	case "p", "space":
		m.paused = !m.paused
	case "i":
		m.internal = !m.internal
	case "s":
		if columns := len(m.table(m.active()).columns); columns > 0 {
			*p = pane{order: order{column: (p.column + 1) % (columns - 1)}} // the last is a drawing
		}
	case "r":
		*p = pane{order: order{p.column, !p.reversed}}
	case "esc", "backspace", "left", "h":
		switch {
		case m.inDetail:
			m.inDetail = false
		case m.filter != "":
			m.setFilter("")
		default:
			m.zoomed = false
		}
	}
}

// table is the content of a pane, sorted.
func (m *model) table(pane int) (t table) {
	if m.built[pane] != nil {
		return *m.built[pane]
	}
	switch pane {
	case brokersPane:
		t = brokersTable(m.shown)
	case topicsPane:
		t = topicsTable(m.shown, m.filter, m.internal)
	case groupsPane:
		t = groupsTable(m.shown, m.filter)
	default:
		t = m.detail()
	}
	t.sort(m.panes[pane].order)
	t.measure(m.ruler)
	m.built[pane] = &t
	return t
}

func (m *model) tables() (tables [detailPane + 1]table) {
	for pane := range tables {
		if (pane == detailPane) == m.inDetail {
			tables[pane] = m.table(pane)
		}
	}
	return tables
}

func (m *model) detail() table {
	switch m.focus {
	case brokersPane:
		return brokerDetail(m.shown, m.opened, m.internal)
	case topicsPane:
		return topicDetail(m.shown, m.opened)
	}
	return groupDetail(m.shown, m.opened)
}
