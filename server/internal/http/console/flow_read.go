package console

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/ops/plumbing"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// datedInFlow bounds the groups whose lag the flow gives in time too, for which leaders may read their disks.
const datedInFlow = 200

// flowFacts is all that the flow is drawn from. It has only what the caller may see.
type flowFacts struct {
	inventory plumbing.Inventory
	// topics has the user's topics by name, and schedules their schedules under the same names.
	topics, schedules map[string]box
	groups            map[string]*group
	losses            map[string]rules.Loss // by group
}

// readFlow asks the brokers for the facts, and draws them.
func (p *page) readFlow() flow {
	var rows []*topicRow
	for _, topic := range p.Server.Gateway.Topics(p.Subject) {
		rows = append(rows, &topicRow{Topic: topic})
	}
	groups, inventory := p.measureTopics(rows)
	p.dateLagging(groups)

	if p.seesConnectors() {
		if _, err := p.connectors(); err != nil {
			p.add(unknownConnectors(err))
		}
	}

	facts := flowFacts{inventory: inventory, topics: map[string]box{}, schedules: map[string]box{}, groups: map[string]*group{}}
	facts.losses = p.readLosses(groups)
	for _, g := range groups {
		facts.groups[g.ID] = g
	}

	for _, r := range rows {
		switch {
		case !r.isInternal:
			facts.topics[r.Name] = p.topicBox(r)
		case r.IsSchedule():
			facts.schedules[r.role.Owner.Name] = p.scheduleBox(r)
		}
	}
	return facts.draw()
}

// dateLagging adds the lag in time to the groups. Those that seem stuck go first, since only the time shows
// whether more than an aborted transaction is left.
func (p *page) dateLagging(groups []*group) {
	var stuck, others []*group
	for _, g := range groups {
		switch {
		case g.stuck():
			stuck = append(stuck, g)
		case g.lag.Records > 0 && !g.IsQueue():
			others = append(others, g)
		}
	}

	lagging := slices.Concat(stuck, others)
	p.dated(lagging[:min(len(lagging), datedInFlow)])
}

// readLosses returns each group's dead and missed records. It names their dead-letter topics also where the
// letters could not be counted.
func (p *page) readLosses(groups []*group) map[string]rules.Loss {
	// A dead-letter topic without a leader must not take all of the page's time.
	deadline := time.Now().Add(countTime)
	ctx, cancel := context.WithDeadline(p.ctx, deadline.Add(time.Second))
	defer cancel()
	counting := *p
	counting.ctx = ctx

	losses := map[string]rules.Loss{}
	for _, g := range groups {
		loss := counting.lossOf(g, deadline)
		mayAsk := !g.IsQueue() || p.may(onGroup(acl.DescribeConfigs, g.ID))
		if !loss.LettersKnown && mayAsk {
			loss.Group, _ = p.failedGroup(g) // the queue is then drawn without its dead-letter topic
		}
		losses[g.ID] = loss
	}

	if time.Now().After(deadline) {
		p.add(notice{Tone: warn, Title: "Not all dead letters were counted in time", Text: "List them with: millrace doctor"})
	}
	return losses
}

func (p *page) topicBox(r *topicRow) box {
	b := box{Kind: "Topic", Name: r.Name, Href: p.topicHref(r.Name), Figures: []string{rate(r.rate), size(r.bytes)}}
	if state := health(p.partitionsOf(r.Topic)...); state.Tone != good {
		b.State = state
	}
	return b
}

func (p *page) scheduleBox(r *topicRow) box {
	b := p.topicBox(r)
	b.Kind = "Schedule"
	b.Name = r.role.Owner.Name
	b.Href = to("scheduled", "topic", b.Name)
	b.Figures = []string{"records that are due later"}

	if b.Tone() == "" && protocol.IsTrue(r.Configs, protocol.SchedulePausedKey) {
		b.State = badge("Paused", warn)
	}
	return b
}
