package console

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
)

// countTime is how long one page may read dead letters to count them. Later counts are upper bounds.
const countTime = 2 * time.Second

// countingUntil returns the page with a context that ends soon after the deadline of its counts. So a
// dead-letter topic without a leader does not take all of the page's time.
func (p *page) countingUntil(deadline time.Time) (*page, context.CancelFunc) {
	ctx, cancel := context.WithDeadline(p.ctx, deadline.Add(time.Second))
	counting := *p
	counting.ctx = ctx
	return &counting, cancel
}

// addLosses tells on the overview of the first groups that have left work undone.
func (p *page) addLosses(all []*group) {
	deadline := time.Now().Add(countTime)
	shown := 0
	for _, g := range all {
		for _, n := range p.lossNotices(g, deadline) {
			shown++
			if shown > 5 {
				p.add(notice{Tone: warn, Title: "More groups have dead or missed records", Text: "List them with: millrace doctor"})
				return
			}
			n.Link = link{Text: "Show the group", Href: g.href()}
			p.add(n)
		}
	}
}

// lossOf counts a group's dead and missed records. It reads no letters after the deadline.
func (p *page) lossOf(g *group, deadline time.Time) rules.Loss {
	loss := rules.Loss{Missed: g.lag.Missed}
	if g.IsQueue() {
		loss = rules.Loss{Missed: g.lag.Queue.Missed, Dead: g.lag.Queue.Dead, GivenUp: g.lag.Queue.GivenUp}
	}

	// A queue without dead records may have letters from before a seek, so it is looked at while there is time.
	hasTime := time.Now().Before(deadline)
	if loss.Dead > 0 || len(g.Marks.LetterTopics) > 0 || g.IsQueue() && hasTime {
		p.addLetterCounts(&loss, g, deadline)
	}
	return loss
}

// lossNotices tells of what lossOf finds.
func (p *page) lossNotices(g *group, deadline time.Time) (all []notice) {
	kind := "Group "
	if g.IsQueue() {
		kind = "Queue "
	}

	for _, n := range p.lossOf(g, deadline).Notices(quoted(g.ID)) {
		all = append(all, notice{Tone: warn, Title: kind + shorten(g.ID, 100) + " " + n.What, Text: strings.ToUpper(n.Advice[:1]) + n.Advice[1:]})
	}
	return all
}

// addLetterCounts adds to a group's loss how many of its letters wait for a redrive, if that can be
// found out. It asks only what the caller may, so that a page causes no denials.
func (p *page) addLetterCounts(loss *rules.Loss, g *group, deadline time.Time) {
	if g.IsQueue() && !p.may(onGroup(acl.DescribeConfigs, g.ID)) {
		return
	}
	failed, err := p.failedGroup(g)
	if err != nil {
		return
	}

	var counts []rules.LetterCount
	for _, name := range failed.LetterTopics {
		if !p.may(onTopic(acl.Describe, name)) || !p.may(onGroup(acl.Describe, rules.RedriveGroup(name))) {
			return
		}
		count, err := p.countLetters(name, g.ID, deadline)
		if err != nil {
			return
		}
		counts = append(counts, count)
	}

	loss.Group = failed
	loss.Letters = counts
	loss.LettersKnown = true
}

// countLetters counts a group's letters in a topic that have not been sent.
func (p *page) countLetters(name, group string, deadline time.Time) (rules.LetterCount, error) {
	if _, exists := p.view.TopicNamed(name); !exists {
		return rules.LetterCount{Topic: name}, nil
	}

	operation := acl.Describe
	if p.may(onTopic(acl.Read, name)) {
		operation = acl.Read
	}
	topic, err := p.Open(operation, name)
	if err != nil {
		return rules.LetterCount{}, err
	}
	spans, err := p.spansToCount(topic)
	if err != nil {
		return rules.LetterCount{}, err
	}

	counter := deadletter.Count{Topic: name, Group: group}
	for _, span := range spans {
		counter.Left += span.Progress.Left(group, span.End)
	}
	if counter.Left == 0 || operation != acl.Read {
		return counter.Result(false), nil
	}

	states := p.statesOf(spans)
	add := func(letter *kgo.Record) bool { return counter.Add(letter, states.of(letter)) }
	complete, _ := p.readLetters(topic, states.unsent(topic, group), deadline, letterVisitor(add)) // what is not read counts as unknown
	return counter.Result(complete), nil
}

// spansToCount is letterSpans, asked once for a page, since many groups may share a dead-letter topic.
func (p *page) spansToCount(topic *gateway.Topic) (map[int32]deadletter.Span, error) {
	if spans, known := p.countedSpans[topic.Name()]; known {
		return spans, nil
	}

	spans, err := p.letterSpans(topic)
	if err != nil {
		return nil, err
	}
	p.countedSpans[topic.Name()] = spans
	return spans, nil
}
