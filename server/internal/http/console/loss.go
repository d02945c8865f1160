package console

import (
	"strings"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/deadletter"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// addLosses tells on the overview of the first groups that have left work undone.
func (p *page) addLosses(all []*group) {
	shown := 0
	for _, g := range all {
		for _, n := range p.lossNotices(g) {
			if shown++; shown > 5 {
				p.add(notice{Tone: warn, Title: "More groups have dead or missed records", Text: "List them with: millrace doctor"})
				return
			}
			n.Link = link{Text: "Show the group", Href: g.href()}
			p.add(n)
		}
	}
}

func (p *page) lossNotices(g *group) (all []notice) {
	kind, loss := "Group ", rules.Loss{Missed: g.lag.Missed}
	if g.IsQueue() {
		kind, loss = "Queue ", rules.Loss{Missed: g.lag.Queue.Missed, Dead: g.lag.Queue.Dead}
	}
	if loss.Dead > 0 {
		loss.LetterTopic, loss.Letters, loss.LettersKnown = p.lettersLeft(g)
	}
	for _, n := range loss.Notices(quoted(g.ID)) {
		all = append(all, notice{Tone: warn, Title: kind + shorten(g.ID, 100) + " " + n.What, Text: strings.ToUpper(n.Advice[:1]) + n.Advice[1:]})
	}
	return all
}

// lettersLeft counts the letters that a redrive of a queue would look at. It asks only what the
// caller may, so that a page causes no denials.
func (p *page) lettersLeft(g *group) (name string, letters int64, known bool) {
	if !p.may(onGroup(acl.DescribeConfigs, g.ID)) {
		return "", 0, false
	}
	settings, err := p.queueSettings(g)
	name = settings[protocol.LetterTopicKey]
	if name == "" {
		return "", 0, err == nil
	}

	if !p.may(onTopic(acl.Describe, name)) || !p.may(onGroup(acl.Describe, deadletter.Group(name))) {
		return "", 0, false
	}
	if _, exists := p.view.TopicNamed(name); !exists {
		return name, 0, true
	}
	topic, err := p.Open(acl.Describe, name)
	if err != nil {
		return "", 0, false
	}

	r := &redrive{page: p, topic: topic, selection: deadletter.Selection{Group: g.ID}}
	if _, err := r.begin(); err != nil {
		return "", 0, false
	}
	for _, at := range r.partitions {
		letters += at.progress.Left(g.ID, at.until)
	}
	return name, letters, true
}
