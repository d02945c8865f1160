package top

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cmd/internal/printable"
)

// word is the only way into a cell for text that others chose.
func word(text string, s style) cell { return cell{text: printable.Escape(text), style: s} }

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
	return strings.Contains(strings.ToLower(printable.Escape(name)), strings.ToLower(filter))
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
			word(g.Name, plain), g.stateCell(), figure(g.Members, Number.String), figure(g.Lag, showCount),
			figure(g.LagSeconds, showSeconds), g.trend.cell(), plot(g.history, g.trend.graphStyle()),
		}})
	}
	if filter != "" {
		t.empty = []string{"No group matches the filter.", "Esc clears it."}
	}
	return t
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

// detail is the screen of one broker, topic or group.
type detail struct {
	table
	title, unit string
	facts       []string
	history     []Number
	show        func(Number) string
}

// gone is the detail of something that the cluster no longer has.
func gone(thing, id string) detail {
	return detail{title: thing + " " + printable.Escape(id), table: table{
		empty: []string{fmt.Sprintf("This %s is gone.", strings.ToLower(thing)), "Esc goes back."},
	}}
}

// replicaTable shows those partitions of the topics that keep accepts, with a bar for each rate.
func replicaTable(topics []Topic, keep func(partition) bool) table {
	t := table{
		columns: []column{
			{"TOPIC", name, 0, 0}, {"PARTITION", ordinal, 0, 0}, {"STATE", words, 0, 2}, {"LEADER", ordinal, 0, 1},
			{"REPLICAS", words, 0, 6}, {"ISR", words, 0, 4}, {"END", amount, 7, 5}, {"SIZE", amount, 7, 3},
			{"REC/S", amount, 6, 0}, {"", drawing, 5, 7},
		},
		empty: []string{"No partitions."},
	}
	for _, topic := range topics {
		for _, p := range topic.partitions {
			if !keep(p) {
				continue
			}
			t.rows = append(t.rows, row{fmt.Sprint(topic.Name, "/", p.id), []cell{
				word(topic.Name, plain), whole(p.id), partitionState(Topic{partitions: []partition{p}}.troubles()),
				figure(unlessNegative(p.leader), Number.String), word(showNodes(p.replicas), plain), word(showNodes(p.isr), plain),
				figure(unlessNegative(p.end), Number.String), figure(p.bytes, showSize), figure(p.rate, showRate), {value: p.rate, style: accent},
			}})
		}
	}
	t.scaleBars()
	return t
}

// scaleBars makes the values of the last column shares of the highest.
func (t table) scaleBars() {
	last, values := len(t.columns)-1, make([]Number, len(t.rows))
	for i, r := range t.rows {
		values[i] = r.cells[last].value
	}
	most := peak(values, len(values))
	for _, r := range t.rows {
		r.cells[last].value /= most
	}
}

func brokerDetail(s Snapshot, node string, internal bool) detail {
	i := slices.IndexFunc(s.Brokers, func(b Broker) bool { return strconv.Itoa(int(b.Node)) == node })
	if i < 0 {
		return gone("Broker", node)
	}
	b := s.Brokers[i]
	topics := slices.DeleteFunc(slices.Clone(s.Topics), func(t Topic) bool { return t.internal && !internal })
	return detail{
		title: "Broker " + node, unit: "Records/s", history: b.history, show: showRate,
		facts: []string{b.State(), printable.Escape(b.Address), showSize(b.Bytes) + " stored", showSize(b.FreeBytes) + " free"},
		table: replicaTable(topics, func(p partition) bool { return slices.Contains(p.replicas, b.Node) }),
	}
}

func topicDetail(s Snapshot, name string) detail {
	i := slices.IndexFunc(s.Topics, func(t Topic) bool { return t.Name == name })
	if i < 0 {
		return gone("Topic", name)
	}
	topic := s.Topics[i]
	d := detail{
		title: "Topic " + printable.Escape(name), unit: "Records/s", history: topic.history, show: showRate,
		facts: []string{count(topic.Partitions, "partition"), showSize(topic.Bytes), showRate(topic.Rate) + " records/s"},
		table: replicaTable(s.Topics[i:i+1], func(partition) bool { return true }),
	}
	d.columns = d.columns[1:] // the title names the topic
	for i := range d.rows {
		d.rows[i].cells = d.rows[i].cells[1:]
	}
	return d
}

func groupDetail(s Snapshot, group string) detail {
	i := slices.IndexFunc(s.Groups, func(g Group) bool { return g.Name == group })
	if i < 0 {
		return gone("Group", group)
	}
	g, members := s.Groups[i], "members unknown"
	if g.Members.known() {
		members = count(int(g.Members), "member")
	}
	d := detail{
		title: "Group " + printable.Escape(group), unit: "Lag", history: g.history, show: showCount,
		facts: []string{printable.Escape(g.State), members, "lag " + showCount(g.Lag), showSeconds(g.LagSeconds) + " behind"},
		table: table{
			columns: []column{
				{"TOPIC", name, 0, 0}, {"PARTITION", ordinal, 0, 0}, {"MEMBER", name, 0, 2}, {"COMMITTED", amount, 0, 3},
				{"END", amount, 7, 4}, {"BEHIND", amount, 0, 1}, {"LAG", amount, 5, 0}, {"", drawing, 5, 5},
			},
			empty: []string{"This group has no committed offsets and no partitions assigned."},
		},
	}
	if !g.Lag.known() {
		d.empty = []string{"The group's coordinator does not answer."}
	}
	for _, p := range g.partitions {
		member := word(p.member, plain)
		if p.member == "" {
			member = word("-", faint)
		}
		d.rows = append(d.rows, row{fmt.Sprint(p.topic, "/", p.id), []cell{
			word(p.topic, plain), whole(p.id), member, figure(p.committed, Number.String), figure(p.end, Number.String),
			figure(p.lagSeconds, showSeconds), figure(p.lag, Number.String), {value: p.lag, style: accent},
		}})
	}
	d.scaleBars()
	return d
}
