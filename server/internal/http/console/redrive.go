package console

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/deadletter"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

// One redrive ends at so many letters or bytes, or after reading for so long.
const redriveLetters, redriveBytes, redriveTime = 5000, 8 << 20, 8 * time.Second

var errRedriveFull = errors.New("the redrive is full")

// redrive is one reading of a queue's dead letters. It shares its progress with the command line.
type redrive struct {
	page      *page
	topic     *gateway.Topic
	selection deadletter.Selection
	// previewed is where the preview has ended in each partition. It is nil in the preview itself,
	// which keeps no records.
	previewed map[int32]int64

	partitions   map[int32]*letterPartition
	targets      map[string]*redriveTarget
	count, bytes int
	more         bool
	obstacle     error // the first letter that cannot be sent
}

// letterPartition is a partition of the dead-letter topic.
type letterPartition struct {
	progress deadletter.Progress
	// The redrive ends before until. left is the first letter that may be another group's to send.
	until, left int64
	letters     []deadletter.Letter // to send
}

// redriveTarget is a topic that letters go back to.
type redriveTarget struct {
	topic *gateway.Topic
	check func(*kgo.Record) error
	count int
}

func redriveQueue(p *page) (*change, error) {
	p.Title = "Redrive"
	g, err := p.openGroup(acl.Describe)
	if err != nil {
		return nil, err
	}
	settings, err := p.queueSettings(g)
	if err != nil {
		return nil, err
	}
	name := settings[protocol.LetterTopicKey]
	if name == "" {
		return nil, web.Invalid("the group has no dead-letter topic").WithHint("set " + protocol.LetterTopicKey + " on it")
	}
	topic, err := p.Open(acl.Read, name)
	if err := cmp.Or(err, p.require(onGroup(acl.Read, deadletter.Group(name)))); err != nil {
		return nil, err
	}
	r := &redrive{page: p, topic: topic, selection: deadletter.Selection{Group: g.ID}}
	return &change{back: g.href(), plan: r.plan}, nil
}

func (r *redrive) command() string {
	return commandOn("topic redrive", r.topic.Name(), "--failed-group", r.selection.Group)
}

func (r *redrive) plan() (*plan, error) {
	planned := &plan{command: r.command()}
	planned.apply = func() error {
		err := r.apply()
		if planned.done = "Sent " + plural(r.count, "dead letter") + " back"; r.count == 0 {
			planned.done = "Nothing of this preview is left to send"
		}
		return err
	}
	if r.page.word("step") == "apply" {
		return planned, nil
	}
	if err := r.read(); err != nil {
		return nil, err
	}
	ends := map[int32]int64{}
	for number, at := range r.partitions {
		ends[number] = at.until
	}
	pinned, _ := json.Marshal(ends) // no field can fail
	if planned.preview, planned.pinned = r.preview(), string(pinned); r.count == 0 {
		planned.apply = nil
	}
	return planned, nil
}

func (r *redrive) preview() (blocks []any) {
	if r.obstacle != nil {
		blocks = append(blocks, notice{Tone: bad, Title: sentence(r.obstacle.Error()),
			Text: "It stays, with the letters after it in its partition. On the command line, --filter can leave it out."})
	}
	if r.count > 0 {
		blocks = append(blocks, notice{Tone: warn, Title: plural(r.count, "dead letter") + " will be sent back",
			Text: "Each becomes a new record of its topic, so every other group that reads the topic gets it again too. The letters stay in " + r.topic.Name() + "."})
	}
	if r.more {
		blocks = append(blocks, notice{Tone: warn, Title: "There may be more", Text: "Repeat the redrive for the rest, or send all at once on the command line."})
	}
	t := newTable("Preview", "To topic", ">Dead letters")
	t.Empty = empty{Title: "Nothing to send", Text: "Letters that were redriven before, here or on the command line, are not sent again."}
	for _, name := range slices.Sorted(maps.Keys(r.targets)) {
		if n := r.targets[name].count; n > 0 {
			t.add(named(name, r.page.topicHref(name)), count(n))
		}
	}
	return append(blocks, t)
}

// begin finds what is left to read. It reads the progress before the ends, so that no other redrive
// can have taken it beyond them.
func (r *redrive) begin() (*gateway.Cursor, error) {
	p, name := r.page, r.topic.Name()
	committed, err := p.client().Committed(p.ctx, deadletter.Group(name))
	if err != nil {
		return nil, err
	}
	whole, err := r.topic.Seek(p.ctx, nil, gateway.Start, &gateway.End)
	if err != nil {
		return nil, err
	}

	r.partitions = map[int32]*letterPartition{}
	r.targets = map[string]*redriveTarget{}
	from, ends := whole.Offsets(), whole.Following().Offsets()
	for number, end := range ends {
		stored := committed[gateway.TopicPartition{Topic: name, Partition: number}]
		progress, err := deadletter.ParseProgress(stored.Offset, stored.Metadata)
		if err != nil || stored.Offset > end {
			return nil, web.Errorf(http.StatusConflict, "the offsets of group %q are not the progress of a redrive", deadletter.Group(name)).WithHint("delete that group to send all letters again")
		}
		progress.Offset = max(progress.Offset, from[number])

		next, exact := progress.Next(r.selection.Group)
		if !exact { // a broker does not run every filter that the command line does
			return nil, web.Errorf(http.StatusConflict, "some letters were redriven with --filter or --grep, and only the command line can tell which").WithHint("use " + r.command() + " for the rest")
		}

		at := &letterPartition{progress: progress, until: end, left: end}
		if next > progress.Offset {
			// The letters before next are not read, and some are other groups'.
			at.left = progress.Offset
		}
		if r.previewed != nil {
			at.until = min(end, r.previewed[number])
		}
		at.until = max(at.until, next)

		r.partitions[number] = at
		from[number], ends[number] = next, at.until
	}
	return r.topic.CursorAt(from).Until(ends), nil
}

func (r *redrive) read() error {
	cursor, err := r.begin()
	if err != nil {
		return err
	}
	reader := r.topic.NewReader(r.page.ctx, cursor)
	defer reader.Close()
	for deadline := time.Now().Add(redriveTime); err == nil && !reader.Done() && time.Now().Before(deadline); {
		err = reader.Poll(time.Until(deadline), r)
	}
	for number, next := range cursor.Offsets() {
		r.partitions[number].until = min(r.partitions[number].until, next)
	}
	if r.more = !reader.Done(); err == errRedriveFull {
		return nil
	}
	return err
}

// Gap implements gateway.Visitor.
func (*redrive) Gap(gateway.Gap) error { return nil }

// Record implements gateway.Visitor.
func (r *redrive) Record(letter *kgo.Record) error {
	at := r.partitions[letter.Partition]
	if letter.Offset >= at.until || at.progress.SentAhead(letter.Offset) {
		return nil
	}
	if rules.LetterHeader(letter, protocol.HeaderErrorGroup) != r.selection.Group {
		at.left = min(at.left, letter.Offset)
		return nil
	}

	record, err := r.route(letter)
	if err != nil {
		at.until = letter.Offset
		r.obstacle = cmp.Or(r.obstacle, err)
		return nil
	}

	size := gateway.Memory(record)
	if r.previewed != nil {
		at.letters = append(at.letters, deadletter.Letter{Offset: letter.Offset, Record: record, Bytes: size})
	}
	r.targets[record.Topic].count++
	r.count++
	r.bytes += size

	if r.bytes >= redriveBytes || r.count == redriveLetters {
		return errRedriveFull
	}
	return nil
}

// route returns a letter's record, as a copy that does not keep the whole response in memory.
func (r *redrive) route(letter *kgo.Record) (*kgo.Record, error) {
	record, err := rules.Redrive{From: r.topic.Name()}.Route(letter, r.describe)
	if err != nil {
		return nil, err
	}
	if err := r.targets[record.Topic].check(record); err != nil {
		return nil, &rules.UnroutableError{Place: rules.Place(letter), Topic: record.Topic, Reason: err}
	}
	record.Key, record.Value = bytes.Clone(record.Key), bytes.Clone(record.Value)
	headers := make([]kgo.RecordHeader, len(record.Headers))
	for i, h := range record.Headers {
		headers[i] = kgo.RecordHeader{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)}
	}
	record.Headers = headers
	return record, nil
}

// describe opens a target, once. Its check knows whether it is compacted.
func (r *redrive) describe(name string) (rules.LetterTarget, error) {
	if r.targets[name] == nil {
		topic, err := r.page.Open(acl.Write, name)
		if err != nil {
			return rules.LetterTarget{Unavailable: err}, nil
		}
		r.targets[name] = &redriveTarget{topic: topic, check: topic.Checker()}
	}
	topic := r.targets[name].topic
	return rules.LetterTarget{Partitions: int(topic.Partitions()), Internal: topic.Metadata().Internal}, nil
}
