package console

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
)

// letterListTime is how long one page looks for a group's letters among those of others.
const letterListTime = 2 * time.Second

// lettersHref returns the link to a group's letters in a dead-letter topic, which others may share.
func lettersHref(topic, group string) string { return to("dead-letters", "id", group, "topic", topic) }

// letterStates tells the state of the letters of one topic, as the command line does.
type letterStates struct {
	page      *page
	spans     map[int32]deadletter.Span
	histories map[int32]deadletter.History
	// doubt is why the first state could not be determined.
	doubt error
}

// statesOf returns the states that go with the result of letterSpans.
func (p *page) statesOf(spans map[int32]deadletter.Span) *letterStates {
	return &letterStates{page: p, spans: spans, histories: map[int32]deadletter.History{}}
}

// readStates looks up the progress of a topic's redrives. Without it, every state is undetermined.
func (p *page) readStates(topic *gateway.Topic) *letterStates {
	if needed := onGroup(acl.Describe, rules.RedriveGroup(topic.Name())); !p.may(needed) {
		return &letterStates{doubt: errors.New("that needs " + needed.String())}
	}

	spans, err := p.letterSpans(topic)
	if err != nil {
		return &letterStates{doubt: err}
	}
	return p.statesOf(spans)
}

func (s *letterStates) history(partition int32) deadletter.History {
	history, known := s.histories[partition]
	if !known {
		gate := s.page.Server.Gateway
		compiler := deadletter.Compiler{Codec: gate.Codec(s.page.Subject), Admit: gate.AdmitToFilter}
		history = compiler.History(s.spans[partition].Progress)
		s.histories[partition] = history
	}
	return history
}

// of returns the state of a whole letter.
func (s *letterStates) of(letter *kgo.Record) deadletter.State {
	if s.spans == nil {
		return deadletter.Undetermined
	}

	state, err := s.history(letter.Partition).StateOf(s.page.ctx, letter)
	s.doubt = cmp.Or(s.doubt, err)
	return state
}

// unsent returns the offsets at which a group may have dead letters.
func (s *letterStates) unsent(topic *gateway.Topic, group string) *gateway.Cursor {
	from, ends := map[int32]int64{}, map[int32]int64{}
	for number, span := range s.spans {
		from[number], _ = span.Progress.Next(group)
		ends[number] = max(from[number], span.End)
	}
	return topic.CursorAt(from).Until(ends)
}

// letterList is one page of a group's dead letters.
type letterList struct {
	page     *page
	failed   rules.FailedGroup
	topic    *gateway.Topic
	states   *letterStates
	onlyDead bool
}

func lettersPage(p *page) error {
	p.Title = "Dead letters"
	failed, err := p.openFailedGroup()
	if err != nil {
		return err
	}
	topic, err := p.openLetterTopic(failed)
	if err != nil {
		return err
	}

	p.Subtitle = "The records on which " + failed.Noun() + " " + shorten(failed.Name, 100) + " has given up, newest first."
	if failed.CheckRedrive() == nil {
		label := "Redrive"
		if p.query.Get("q") != "" {
			label = "Redrive all, not only these"
		}
		p.Buttons = []link{p.redriveButton(label, "primary", failed, topic.Name())}
	}
	p.add(p.queryForm("Search", field{Name: "id", Kind: "hidden"}, field{Name: "topic", Kind: "hidden"},
		field{Name: "q", Label: "Search", Kind: "search", Placeholder: "A key, or text of a value or an error"},
		field{Name: "state", Label: "State", Options: options("", "All", string(deadletter.Dead), "Dead")}))

	list := letterList{page: p, failed: failed, topic: topic, states: p.readStates(topic)}
	list.onlyDead = p.query.Get("state") == string(deadletter.Dead)
	t, err := list.table()
	if err != nil {
		return err
	}

	if doubt := list.states.doubt; doubt != nil {
		p.add(notice{Tone: warn, Title: "This page cannot tell which letters were redriven", Text: sentence(doubt.Error())})
	}
	p.add(t, snippet{"On the command line", list.command()})
	return nil
}

func (l letterList) command() string {
	flags := given("--dead-letter", unlessOnly(l.failed, l.topic.Name()))
	if !l.onlyDead {
		flags = append(flags, tags.AllFlag)
	}
	return commandOn("group dead-letters", l.failed.Name, flags...)
}

// takes reports whether the list has a row for a letter.
func (l letterList) takes(letter *kgo.Record) bool {
	if rules.LetterHeader(letter, protocol.HeaderErrorGroup) != l.failed.Name {
		return false
	}
	return !l.onlyDead || l.states.of(letter) != deadletter.Redriven
}

// seek returns what is left to list.
func (l letterList) seek() (*gateway.Cursor, error) {
	if l.onlyDead && l.states.spans != nil && !l.page.query.Has("cursor") {
		return l.states.unsent(l.topic, l.failed.Name), nil
	}
	return l.page.seek(l.topic)
}

func (l letterList) table() (*table, error) {
	p := l.page
	search, err := p.search()
	if err != nil {
		return nil, err
	}
	search.Only = l.takes

	cursor, err := l.seek()
	if err != nil {
		return nil, err
	}
	found, err := l.topic.Browse(p.ctx, cursor, gateway.Page{Search: search, Backward: true, Limit: rowsOfPage, Time: letterListTime})
	if err != nil {
		return nil, err
	}
	rows, err := l.rows(found)
	if err != nil {
		return nil, err
	}

	t := newTable("", "Origin", "Time, UTC", "Key and value", ">Deliveries?", "State", "Error", ">")
	for _, e := range found {
		t.add(rows[place{e.Partition, e.Offset}]...)
	}

	t.Empty = empty{Title: "No such letters"}
	if search.Failures > 0 {
		p.add(notice{Tone: warn, Title: "The expression has failed on some letters, which are left out", Text: "At " + search.FirstFailure})
	}
	if left := cursor.Left(); left > 0 {
		t.Empty = empty{Title: "None among the newest letters of the topic"}
		t.Range = "The topic has up to " + plural(left, "older letter")
		t.Next = p.with("cursor", cursor)
	}
	return t, nil
}

// rows reads the letters again, since an excerpt may lack the error, and what a state depends on.
func (l letterList) rows(found []*gateway.Excerpt) (map[place][]any, error) {
	offsets, values := map[int32][]int64{}, map[place]string{}
	for _, e := range found {
		values[place{e.Partition, e.Offset}] = shorten(recordRow{e}.Preview(e.Value).Text, 100)
		offsets[e.Partition] = append(offsets[e.Partition], e.Offset)
	}

	rows := map[place][]any{}
	for _, partition := range slices.Sorted(maps.Keys(offsets)) {
		slices.Sort(offsets[partition])
		err := l.topic.WithRecords(l.page.ctx, partition, offsets[partition], func(letter *kgo.Record) error {
			at := place{partition, letter.Offset}
			rows[at] = l.row(letter, values[at])
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// row returns the cells of a letter. value is the beginning of its decoded value.
func (l letterList) row(letter *kgo.Record, value string) []any {
	e := deadletter.EntryOf(letter, l.states.of(letter))
	message := strings.Join(strings.Fields(shorten(e.Error, 300)), " ")

	return []any{
		named(shorten(e.OriginText(), 300), letterHref("record", letter)),
		cell{Text: timestamp(e.Time), Class: "time"},
		cell{Text: cmp.Or(shorten(e.KeyText(), 100), none), Note: value, Class: "code"},
		e.DeliveriesText(),
		stateBadge(e.State),
		cell{Text: message, Class: "text"},
		buttons(l.page.letterButtons(letter)...),
	}
}

func stateBadge(state deadletter.State) cell {
	tones := map[deadletter.State]string{deadletter.Dead: bad, deadletter.Redriven: good, deadletter.Undetermined: neutral}
	return badge(sentence(string(state)), tones[state])
}

// letterHref returns the link to a page about one letter.
func letterHref(name string, letter *kgo.Record) string {
	return to(name, "topic", letter.Topic, "partition", letter.Partition, "offset", letter.Offset)
}

// letterButtons returns the ways to send one letter to its group.
func (p *page) letterButtons(letter *kgo.Record) []link {
	needed := onGroup(acl.Read, rules.RedriveGroup(letter.Topic))

	all := []link{p.button("Send again", letterHref("send-again", letter), "", needed)}
	if own, _ := splitLetter(letter); letterValues(own) != nil && p.may(needed) {
		all = append(all, link{Text: "Edit and send", Href: letterHref("edit-letter", letter)})
	}
	return all
}
