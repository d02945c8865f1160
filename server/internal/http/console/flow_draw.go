package console

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/ops/clientlist"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/lag"
)

const lettersKind = "Dead letters"

// drawing is a flow in the making. It does no I/O.
type drawing struct {
	flowFacts
	sources, readers map[string][]box // by topic
	// drawnLetters has the dead-letter topics that are drawn behind a reader.
	drawnLetters map[string]bool
	// connectorIDs has the client ids of the connectors that are drawn before a topic.
	connectorIDs map[string][]string
	unconnected  []box
}

// draw puts each of the user's topics, groups and connectors into the flow at least once.
func (f flowFacts) draw() flow {
	d := drawing{flowFacts: f, sources: map[string][]box{}, readers: map[string][]box{}, drawnLetters: map[string]bool{},
		connectorIDs: map[string][]string{}}
	for topic, schedule := range f.schedules {
		d.sources[topic] = []box{schedule}
	}
	for _, name := range slices.Sorted(maps.Keys(f.inventory.Connectors)) {
		d.addConnector(f.inventory.Connectors[name])
	}
	for id, g := range f.groups {
		if _, isInternal := f.inventory.Group(id); !isInternal {
			d.addGroup(g)
		}
	}

	for topic := range f.topics {
		d.addProducers(topic)
	}

	drawn := flow{unconnected: d.unconnected}
	for name, topic := range f.topics {
		switch {
		case len(d.sources[name])+len(d.readers[name]) > 0:
			drawn.lanes = append(drawn.lanes, lane{Sources: d.sources[name], Topic: topic, Readers: d.readers[name]})
		case !d.drawnLetters[name]:
			drawn.unconnected = append(drawn.unconnected, topic)
		}
	}
	return drawn
}

func (f flowFacts) lacksTopic(name string) bool {
	_, exists := f.topics[name]
	return !exists
}

// lagsOf returns a group's lag in each of the user's topics that it reads.
func (f flowFacts) lagsOf(id string) []lag.Lag {
	g := f.groups[id]
	if g == nil {
		return nil
	}

	lags := g.Lags
	if len(g.partitions) > 0 {
		// Only these have the lag in time.
		lags = g.partitions
	}
	return slices.DeleteFunc(lag.ByTopic(lags), func(l lag.Lag) bool { return f.lacksTopic(l.Topic) })
}

func (d *drawing) addReader(topic string, reader box) {
	d.readers[topic] = append(d.readers[topic], reader)
	for _, output := range reader.Outputs {
		if output.Kind == lettersKind {
			d.drawnLetters[output.Name] = true
		}
	}
}

// addProducers draws the clients that write to a topic, unless another box stands for them. It needs the
// readers and the connectors to be drawn.
func (d *drawing) addProducers(topic string) {
	if d.drawnLetters[topic] && len(d.readers[topic]) == 0 {
		// The topic stands behind the reader that writes it, and needs no lane of its own for that.
		return
	}

	isConnector := func(w clientlist.Writer) bool { return slices.Contains(d.connectorIDs[topic], w.ID) }
	writers := slices.DeleteFunc(slices.Clone(d.writers[topic]), isConnector)
	d.sources[topic] = append(d.sources[topic], producerBoxes(writers)...)
}

func (d *drawing) addGroup(g *group) {
	lags := d.lagsOf(g.ID)
	if len(lags) == 0 {
		b := d.groupBox(*g, g.lag)
		if len(g.Lags) == 0 {
			// The group may be far behind in topics that the caller may not describe, so 0 would be wrong.
			b.Figures = nil
		}
		d.unconnected = append(d.unconnected, b)
	}
	for _, l := range lags {
		d.addReader(l.Topic, d.groupBox(*g, l))
	}
}

// groupBox draws a group or a queue as it stands in one topic, where it has the lag l.
func (f flowFacts) groupBox(g group, l lag.Lag) box {
	g.lag = l
	loss := f.losses[g.ID]
	b := box{Name: cmp.Or(g.ID, `""`), Href: g.href(), Problems: lagProblems(l), Outputs: f.letterBoxes(g.ID, loss.Group.LetterTopics)}

	if !g.IsQueue() {
		b.Kind = "Group"
		b.State = g.state()
		b.Figures = append(lagFigures(l), f.retryFigures(g.ID, l.Topic)...)
		return b
	}

	waiting, inFlight, delayed := figures(l)
	b.Kind = "Queue"
	b.State = g.queueState()
	b.Figures = []string{waiting.Text + " waiting", inFlight.Text + " in flight"}
	if l.Queue.Delayed > 0 {
		b.Figures = append(b.Figures, delayed.Text+" delayed")
	}

	// Letters that were counted show in the box of their topic. Others may have been redriven since.
	switch dead := plural(l.Queue.Dead, "dead record"); {
	case l.Queue.Dead == 0:
	case !loss.LettersKnown:
		b.Problems = append(b.Problems, "Up to "+dead)
	case len(b.Outputs) == 0:
		b.Problems = append(b.Problems, dead)
	}
	return b
}

func lagFigures(l lag.Lag) []string {
	all := []string{"lag " + count(l.Records)}
	if l.Seconds >= 1 {
		all = append(all, span(math.Round(l.Seconds))+" behind")
	}
	if l.Withheld > 0 {
		all = append(all, withheldNote(l))
	}
	return all
}

func lagProblems(l lag.Lag) (all []string) {
	if l.Queue.Problem != "" {
		all = append(all, sentence(l.Queue.Problem))
	}
	if missed := l.Missed + l.Queue.Missed; missed > 0 {
		all = append(all, "Missed up to "+plural(missed, "deleted record"))
	}
	return all
}

// retryFigures tells of a topic's records in a group's retry topics, which are not drawn.
func (f flowFacts) retryFigures(id, topic string) []string {
	retries := rules.RetryGroup(id)
	_, isInternal := f.inventory.Group(retries)
	if !isInternal {
		return nil
	}

	anyStage := strings.TrimSuffix(rules.RetryTopic(topic, id, 1), "1")
	var waiting lag.Lag
	for _, l := range f.groups[retries].Lags {
		if strings.HasPrefix(l.Topic, anyStage) {
			waiting.Add(l)
		}
	}

	if waiting.Records == 0 {
		return nil
	}
	return []string{count(waiting.Records) + " to retry"}
}

// letterBoxes draws those of a group's dead-letter topics that exist.
func (f flowFacts) letterBoxes(id string, topics []string) (all []box) {
	counts := f.losses[id].Letters
	for _, topic := range topics {
		if f.lacksTopic(topic) {
			continue
		}

		b := box{Kind: lettersKind, Name: topic, Href: lettersHref(topic, id), State: f.topics[topic].State}
		at := slices.IndexFunc(counts, func(c rules.LetterCount) bool { return c.Topic == topic })
		switch {
		case at < 0:
			b.Figures = []string{"not counted"}
		case counts[at].Letters == 0:
			b.Figures = []string{"none to redrive"}
		default:
			b.Problems = []string{string(counts[at].Bound) + count(counts[at].Letters) + " to redrive"}
		}
		all = append(all, b)
	}
	return all
}

func (d *drawing) addConnector(c connectorstatus.Connector) {
	writes := slices.DeleteFunc(slices.Clone(c.Topics.Writes), d.lacksTopic)
	for _, topic := range writes {
		d.sources[topic] = append(d.sources[topic], connectorBox(c))
		d.connectorIDs[topic] = append(d.connectorIDs[topic], connectorstatus.Group(c.Name))
	}

	reads := c.Topics.Reads
	lags := d.lagsOf(connectorstatus.Group(c.Name))
	if reads == "" && len(lags) > 0 {
		// A stored report may name no topics.
		reads = lags[0].Topic
	}

	switch {
	case !d.lacksTopic(reads):
		d.addReader(reads, d.sinkBox(c, reads))
	case len(writes) == 0:
		d.unconnected = append(d.unconnected, connectorBox(c))
	}
}

func connectorBox(c connectorstatus.Connector) box {
	b := box{Kind: sentence(shorten(c.Type, 20) + " connector"), Name: c.Name, Href: "connectors", State: connectorState(c)}
	if behind := lagOf(c).Text; behind != "" {
		b.Figures = []string{behind}
	}

	for _, problem := range c.Problems(quoted(c.Name), roundSpan) {
		b.Problems = append(b.Problems, "It "+problem.What)
	}
	if len(b.Problems) == 0 && c.State == connectorstatus.Retrying {
		b.Problems = []string{"It " + c.Obstacle()}
	}
	return b
}

// sinkBox draws a connector that reads a topic, with its dead letters or its table.
func (f flowFacts) sinkBox(c connectorstatus.Connector, topic string) box {
	b := connectorBox(c)
	id := connectorstatus.Group(c.Name)

	// A connector that commits offsets has a lag also while no instance reports one.
	for _, l := range f.lagsOf(id) {
		if l.Topic != topic {
			continue
		}

		b.Figures = append(lagFigures(l), f.retryFigures(id, topic)...)
		b.Problems = append(b.Problems, lagProblems(l)...)
		if l.Stalled >= stuckAfter && b.Tone() == "" {
			b.State = badge("Stuck", bad)
		}
	}

	letterTopics := f.losses[id].Group.LetterTopics
	if len(letterTopics) == 0 {
		// No commit has named the topic yet.
		letterTopics = []string{c.Topics.DeadLetters}
	}
	b.Outputs = f.letterBoxes(id, letterTopics)

	if c.Resource.HoldsPosition {
		b.Outputs = append(b.Outputs, box{Kind: sentence(shorten(c.Resource.Kind, 20)), Name: c.Resource.Name, Href: b.Href})
	}
	return b
}
