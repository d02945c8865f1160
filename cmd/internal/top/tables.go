package top

import (
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/recordtext"
)

// word is the only way into a cell for text that others chose.
func word(text string, s style) cell { return cell{text: recordtext.Escape(text), style: s} }

// figure is a number that steps back when it is zero or unknown.
func figure(n Number, show func(Number) string) cell {
	c := cell{text: show(n), value: n}
	if !(n > 0) {
		c.style = faint
	}
	return c
}

func whole[N int | int32](n N) cell { return cell{text: strconv.Itoa(int(n)), value: Number(n)} }

func plot(history []Number, s style) cell {
	if peak(history, historyLength) == 0 {
		s = faint
	}
	return cell{history: history, style: s}
}

// The columns by which the panes are sorted at first.
const (
	byNode = 0
	byRate = 4
	byLag  = 3
)

func brokersTable(s Snapshot) table {
	t := table{columns: []column{
		{"NODE", ordinal, 0, 0}, {"ADDRESS", name, 0, 4}, {"STATE", words, 0, 0}, {"LEADERS", amount, 0, 2},
		{"REPLICAS", amount, 0, 3}, {"SIZE", amount, 7, 1}, {"FREE", amount, 7, 6}, {"REC/S", amount, 6, 0}, {"HISTORY", drawing, 10, 5},
	}}
	for _, b := range s.Brokers {
		state := word(b.State(), bad)
		switch state.text {
		case "up":
			state.style = good
		case "drained":
			state.style = warning
		}
		if b.Controller && b.Up {
			state.text += ", controller"
		}
		t.rows = append(t.rows, row{strconv.Itoa(int(b.Node)), []cell{
			whole(b.Node), word(b.Address, plain), state, whole(b.Leaders), whole(b.Replicas),
			figure(b.Bytes, showSize), figure(b.FreeBytes, showSize), figure(b.Rate, showRate), plot(b.history, accent),
		}})
	}
	return t
}

func matches(name, filter string) bool {
	return strings.Contains(strings.ToLower(recordtext.Escape(name)), strings.ToLower(filter))
}

// partitionState is what is wrong with some partitions, if anything.
func partitionState(leaderless, underReplicated int) cell {
	switch {
	case leaderless > 0:
		return word("leaderless", bad)
	case underReplicated > 0:
		return word("under-replicated", warning)
	}
	return word("ok", faint)
}

func topicsTable(s Snapshot, filter string, internal bool) table {
	t := table{
		columns: []column{
			{"TOPIC", name, 16, 0}, {"STATE", words, 0, 3}, {"PARTITIONS", amount, 0, 4}, {"SIZE", amount, 7, 1},
			{"REC/S", amount, 6, 0}, {"HISTORY", drawing, 10, 2},
		},
		empty: []string{"No topics yet. To make one:", "millrace topic create orders"},
	}
	for _, topic := range s.Topics {
		if topic.internal && !internal || !matches(topic.Name, filter) {
			continue
		}
		t.rows = append(t.rows, row{topic.Name, []cell{
			word(topic.Name, plain), partitionState(topic.troubles()), whole(topic.Partitions), figure(topic.Bytes, showSize),
			figure(topic.Rate, showRate), plot(topic.history, accent),
		}})
	}
	if filter != "" {
		t.empty = []string{"No topic matches the filter.", "Esc clears it."}
	}
	return t
}

// groupsTable has the groups whose name matches, or that read a topic that does.
func groupsTable(s Snapshot, filter string) table {
	t := table{
		columns: []column{
			{"GROUP", name, 16, 0}, {"STATE", words, 6, 3}, {"MEMBERS", amount, 0, 4}, {"LAG", amount, 5, 0},
			{"BEHIND", amount, 0, 1}, {"TREND", amount, 9, 2}, {"HISTORY", drawing, 10, 5},
		},
		empty: []string{"No consumer groups yet. To start one:", "millrace consume TOPIC -g GROUP"},
	}
	for _, g := range s.Groups {
		if !matches(g.Name, filter) && !slices.ContainsFunc(g.partitions, func(p groupPartition) bool { return matches(p.topic, filter) }) {
			continue
		}
		t.rows = append(t.rows, row{g.Name, []cell{
			word(g.Name, plain), g.stateCell(), figure(g.Members, Number.String), g.lagCell(),
			figure(g.LagSeconds, showSeconds), g.trend.cell(), plot(g.history, g.trend.graphStyle()),
		}})
	}
	if filter != "" {
		t.empty = []string{"No group matches the filter.", "Esc clears it."}
	}
	return t
}

func (g Group) lagCell() cell {
	c := figure(g.Lag, showCount)
	if g.Withheld > 0 {
		c.text += " +" + showCount(Number(g.Withheld)) + " txn"
	}
	return c
}

func (g Group) stateCell() cell {
	switch {
	case g.State == "Stable":
		return word(g.State, good)
	case g.State == "Empty":
		return word(g.State, faint)
	case strings.HasSuffix(g.State, "Rebalance"): // Preparing… and Completing… would push columns out
		return word("Rebalance", warning)
	}
	return word(g.State, warning)
}

func (t trend) cell() cell {
	return map[trend]cell{
		noTrend: {text: "-", style: faint, value: unknown},
		falling: {text: "↓ falling", style: good, value: -1},
		steady:  {text: "steady", style: faint},
		rising:  {text: "↑ rising", style: warning, value: 1},
	}[t]
}

func (t trend) graphStyle() style {
	if t == rising {
		return warning
	}
	return accent
}
