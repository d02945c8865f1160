package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

// redrive is one reading of a group's dead letters, to give them to that group alone. It shares its
// progress with the command line.
type redrive struct {
	page        *page
	failed      rules.FailedGroup
	topic       *gateway.Topic
	copyMissing bool
	// previewed is where the preview has ended in each partition. It is nil in the preview itself.
	previewed map[int32]int64

	partitions map[int32]*letterPartition
	states     *letterStates
	targets    map[string]*redriveTarget
	routes     deadletter.Routes
	// newRetryTopics are those that the redrive has to create, each with its source.
	newRetryTopics map[string]string
	origins        map[string]int // the letters by the topic of their records
	count, bytes   int
	more           bool
	obstacle       error            // the first letter of a client.Run that cannot be sent
	check          deadletter.Check // of a queue's letters
}

// letterPartition is a partition of the dead-letter topic. Its End is where this redrive ends.
type letterPartition struct {
	deadletter.Span
	left    int64               // the first letter that may be another group's to send
	letters []deadletter.Letter // to send
}

// endBefore leaves the letters from an offset on to a later redrive.
func (at *letterPartition) endBefore(offset int64) { at.End = min(at.End, offset) }

// redriveTarget is a topic that records are written to. If it is Unavailable, it has nothing else.
type redriveTarget struct {
	rules.LetterTarget
	topic *gateway.Topic
	check func(*kgo.Record) error
}

// failedGroup looks up where a group has its dead letters, and how it can get them back.
func (p *page) failedGroup(g *group) (rules.FailedGroup, error) {
	if !g.IsQueue() {
		return p.failedConsumerGroup(g), nil
	}

	settings, err := p.queueSettings(g)
	return rules.FailedQueue(g.ID, settings[protocol.LetterTopicKey]), err
}

// failedConsumerGroup is failedGroup for a group that is no queue.
func (p *page) failedConsumerGroup(g *group) rules.FailedGroup {
	var topics []string
	for _, lag := range g.Lags {
		topics = append(topics, lag.Topic)
	}

	exists := func(topic string) bool {
		_, found := p.view.TopicNamed(topic)
		return found
	}
	return rules.FailedConsumerGroup(g.ID, g.Marks, topics, exists)
}

// addLetterButtons adds the buttons for those of a group's dead-letter topics that exist.
func (p *page) addLetterButtons(failed rules.FailedGroup) {
	var buttons []link
	for _, name := range failed.LetterTopics {
		if _, exists := p.view.TopicNamed(name); !exists || !p.may(onTopic(acl.Describe, name)) {
			continue
		}

		suffix := ""
		if len(failed.LetterTopics) > 1 {
			suffix = " in " + name
		}

		buttons = append(buttons, p.button("Dead letters"+suffix, lettersHref(name, failed.Name), "", onTopic(acl.Read, name)))
		if failed.CheckRedrive() == nil {
			buttons = append(buttons, p.redriveButton("Redrive"+suffix, "", failed, name))
		}
	}
	p.Buttons = slices.Insert(p.Buttons, 0, buttons...)
}

func (p *page) redriveButton(text, class string, failed rules.FailedGroup, topic string) link {
	href := to("redrive", "id", failed.Name, "topic", unlessOnly(failed, topic))
	return p.button(text, href, class, onGroup(acl.Read, rules.RedriveGroup(topic)))
}

// unlessOnly returns the name of a dead-letter topic, or "" if it is the group's only one and need not be named.
func unlessOnly(failed rules.FailedGroup, topic string) string {
	if slices.Equal(failed.LetterTopics, []string{topic}) {
		return ""
	}
	return topic
}

// failedGroupAsAllowed is failedGroup for a caller who knows the dead-letter topic, and so needs no
// right to look it up.
func (p *page) failedGroupAsAllowed(g *group) (rules.FailedGroup, error) {
	if g.IsQueue() && !p.may(onGroup(acl.DescribeConfigs, g.ID)) {
		return rules.FailedQueue(g.ID, ""), nil
	}
	return p.failedGroup(g)
}

// openFailedGroup looks up the group that the query names.
func (p *page) openFailedGroup() (rules.FailedGroup, error) {
	g, err := p.openGroup(acl.Describe)
	if err != nil {
		return rules.FailedGroup{}, err
	}

	if p.query.Get("topic") != "" {
		return p.failedGroupAsAllowed(g)
	}
	return p.failedGroup(g)
}

// openLetterTopic opens the dead-letter topic that the query names, or else the group's only one.
func (p *page) openLetterTopic(failed rules.FailedGroup) (*gateway.Topic, error) {
	name, err := failed.LetterTopic(p.query.Get("topic"))
	if errors.Is(err, rules.ErrNoLetterTopic) {
		return nil, web.Invalid("the group has no dead-letter topic").WithHint("set " + protocol.LetterTopicKey + " on it")
	}
	if err != nil {
		return nil, web.Invalid("the group's letters cannot be found: %v", err).WithHint("use: " + commandOn("group dead-letters", failed.Name, "--dead-letter", "TOPIC"))
	}
	return p.Open(acl.Read, name)
}

// newRedrive returns a redrive that has read nothing yet, if the caller may store its progress.
func (p *page) newRedrive(failed rules.FailedGroup, topic *gateway.Topic) (*redrive, error) {
	if err := p.require(onGroup(acl.Read, rules.RedriveGroup(topic.Name()))); err != nil {
		return nil, err
	}

	return &redrive{
		page: p, failed: failed, topic: topic,
		partitions: map[int32]*letterPartition{}, targets: map[string]*redriveTarget{},
		newRetryTopics: map[string]string{}, origins: map[string]int{},
		routes: deadletter.Routes{MayBeForged: p.mayBeForged},
	}, nil
}

func redriveGroup(p *page) (*change, error) {
	p.Title = "Redrive"
	failed, err := p.openFailedGroup()
	if err != nil {
		return nil, err
	}
	if err := failed.CheckRedrive(); err != nil {
		return nil, web.Invalid("the group cannot get a record alone: %v", err).WithHint("millrace topic redrive writes dead letters back for every group")
	}

	topic, err := p.openLetterTopic(failed)
	if err != nil {
		return nil, err
	}
	r, err := p.newRedrive(failed, topic)
	if err != nil {
		return nil, err
	}

	r.copyMissing = p.query.Get("missing") == "copy"
	return &change{back: to("group", "id", failed.Name), plan: r.plan}, nil
}

func (r *redrive) command() string {
	var flags []any
	if r.page.query.Get("topic") != "" {
		flags = append(flags, "--dead-letter", r.topic.Name())
	}
	if r.copyMissing {
		flags = append(flags, "--copy-missing")
	}
	return commandOn("group redrive", r.failed.Name, flags...)
}

// awaitTurn waits until no other redrive of this broker holds letters in memory.
func (r *redrive) awaitTurn() (done func(), _ error) {
	p := r.page
	select {
	case p.redriving <- struct{}{}:
		return func() { <-p.redriving }, nil
	case <-p.ctx.Done():
		return nil, web.Errorf(http.StatusConflict, "nothing was sent, since another redrive is under way").WithHint("open the redrive again")
	}
}

func (r *redrive) plan() (*plan, error) {
	planned := &plan{command: r.command()}
	planned.apply = func() error {
		err := r.apply()
		planned.done = "Sent " + plural(r.count, "dead letter") + " back"
		if r.count == 0 {
			planned.done = "Nothing of this preview is left to send"
		}
		return err
	}
	if r.page.word("step") == "apply" {
		return planned, nil
	}

	done, err := r.awaitTurn()
	if err != nil {
		return nil, err
	}
	defer done()
	if err := r.read(); err != nil {
		return nil, err
	}

	ends := map[int32]int64{}
	for number, at := range r.partitions {
		ends[number] = at.End
		at.letters = nil
	}
	pinned, _ := json.Marshal(ends) // no field can fail
	planned.pinned = string(pinned)
	planned.preview = r.preview()
	if r.count == 0 || r.refusal() != nil {
		planned.apply = nil
	}
	return planned, nil
}

// refusal returns why none of a queue's letters may be sent, or nil.
func (r *redrive) refusal() error { return r.check.Refusal(r.copyMissing) }

func (r *redrive) preview() (blocks []any) {
	if refusal := r.refusal(); refusal != nil {
		return []any{r.refusalNotice(refusal)}
	}

	if r.obstacle != nil {
		blocks = append(blocks, notice{Tone: bad, Title: sentence(r.obstacle.Error()),
			Text: "It stays, with the letters after it in its partition. On the command line, --filter can leave it out." + trustHint(r.obstacle)})
	}
	if r.count > 0 {
		blocks = append(blocks, notice{Tone: warn, Title: plural(r.count, "dead letter") + " will be sent back",
			Text: r.audience() + " The letters stay in " + r.topic.Name() + "."})
	}
	if r.more {
		blocks = append(blocks, notice{Tone: warn, Title: "There may be more", Text: "Repeat the redrive for the rest, or send all at once on the command line."})
	}

	t := newTable("Preview", "Records of topic", ">Dead letters")
	t.Empty = empty{Title: "Nothing to send", Text: "Letters that were redriven before, here or on the command line, are not sent again."}
	for _, name := range slices.Sorted(maps.Keys(r.origins)) {
		t.add(named(name, r.page.topicHref(name)), count(r.origins[name]))
	}
	return append(blocks, t)
}

// trustHint returns a further sentence for a letter that may be forged, and otherwise "".
func trustHint(obstacle error) string {
	lost, isUnroutable := errors.AsType[*rules.UnroutableError](obstacle)
	if !isUnroutable || lost.Reason != rules.ErrMayBeForged {
		return ""
	}
	return " If it is genuine, --trust sends it."
}

// refusalNotice says why nothing is sent, and offers copies if they would help.
func (r *redrive) refusalNotice(refusal error) notice {
	n := notice{Tone: bad, Title: sentence(refusal.Error()), Text: "So nothing is sent. The list of dead letters sends them one by one, and on the command line --filter can leave some out." + trustHint(refusal)}
	if deadletter.CopiesHelp(refusal) {
		n.Text += " Or write the missing records again from their letters: every group of the topic gets those."
		n.Link = link{Text: "Preview with copies", Href: r.page.with("missing", "copy")}
	}
	return n
}

// audience says who gets the records.
func (r *redrive) audience() string {
	switch {
	case len(r.check.Missing) > 0:
		return sentence(r.check.Lack().Error()) + ". Every group gets a copy of what is missing, and only this queue gets the rest."
	case r.failed.Queue:
		return "No other group gets anything."
	case len(r.newRetryTopics) > 0:
		return fmt.Sprintf("No other group gets anything, since this goes through a new retry topic. "+
			"A running Run with DeadLetter finds it within %d seconds.", rules.RetrySearchSeconds)
	}
	return "No other group gets anything, since this goes through the first retry topic of the group."
}
