package top

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/recordtext"
)

// gone is the detail of something that the cluster no longer has.
func gone(thing, id string) table {
	return table{
		subject: subject{title: thing + " " + recordtext.Escape(id)},
		empty:   []string{fmt.Sprintf("This %s is gone.", strings.ToLower(thing)), "Esc goes back."},
	}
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

func rateChart(history []Number) chart { return chart{"Records/s", history, showRate} }

func brokerDetail(s Snapshot, node string, internal bool) table {
	i := slices.IndexFunc(s.Brokers, func(b Broker) bool { return strconv.Itoa(int(b.Node)) == node })
	if i < 0 {
		return gone("Broker", node)
	}
	b := s.Brokers[i]
	topics := slices.DeleteFunc(slices.Clone(s.Topics), func(t Topic) bool { return t.internal && !internal })
	t := replicaTable(topics, func(p partition) bool { return slices.Contains(p.replicas, b.Node) })
	t.subject = subject{
		title: "Broker " + node, chart: rateChart(b.history),
		facts: []string{b.State(), recordtext.Escape(b.Address), showSize(b.Bytes) + " stored", showSize(b.FreeBytes) + " free"},
	}
	return t
}

func topicDetail(s Snapshot, name string) table {
	i := slices.IndexFunc(s.Topics, func(t Topic) bool { return t.Name == name })
	if i < 0 {
		return gone("Topic", name)
	}
	topic := s.Topics[i]
	d := replicaTable(s.Topics[i:i+1], func(partition) bool { return true })
	d.subject = subject{
		title: "Topic " + recordtext.Escape(name), chart: rateChart(topic.history),
		facts: []string{count(topic.Partitions, "partition"), showSize(topic.Bytes), showRate(topic.Rate) + " records/s"},
	}
	d.columns = d.columns[1:] // the title names the topic
	for i := range d.rows {
		d.rows[i].cells = d.rows[i].cells[1:]
	}
	return d
}

func groupDetail(s Snapshot, group string) table {
	i := slices.IndexFunc(s.Groups, func(g Group) bool { return g.Name == group })
	if i < 0 {
		return gone("Group", group)
	}
	g, members := s.Groups[i], "members unknown"
	if g.Members.known() {
		members = count(int(g.Members), "member")
	}
	d := table{
		subject: subject{
			title: "Group " + recordtext.Escape(group), chart: chart{"Lag", g.history, showCount},
			facts: []string{recordtext.Escape(g.State), members, "lag " + showCount(g.Lag), showSeconds(g.LagSeconds) + " behind"},
		},
		columns: []column{
			{"TOPIC", name, 0, 0}, {"PARTITION", ordinal, 0, 0}, {"MEMBER", name, 0, 2}, {"COMMITTED", amount, 0, 3},
			{"END", amount, 7, 4}, {"BEHIND", amount, 0, 1}, {"LAG", amount, 5, 0}, {"", drawing, 5, 5},
		},
		empty: []string{"This group has no committed offsets and no partitions assigned."},
	}
	if g.Withheld > 0 {
		d.subject.facts = append(d.subject.facts, showCount(Number(g.Withheld))+" more behind an open transaction")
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
