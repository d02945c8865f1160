package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
	lock      *deadletter.Lock // nil in the preview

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
	offsets     map[*kgo.Record]int64 // of the letter of each record to send
}

// redriveTarget is a topic that letters go back to.
type redriveTarget struct {
	topic   *gateway.Topic
	check   func(*kgo.Record) error
	count   int
	records []*kgo.Record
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
	r.partitions, r.targets = map[int32]*letterPartition{}, map[string]*redriveTarget{}
	from, ends := whole.Offsets(), whole.Following().Offsets()
	for number, end := range ends {
		stored, at := committed[gateway.TopicPartition{Topic: name, Partition: number}], &letterPartition{until: end, left: end, offsets: map[*kgo.Record]int64{}}
		if at.progress, err = deadletter.ParseProgress(stored.Offset, stored.Metadata); err != nil || stored.Offset > end {
			return nil, web.Errorf(http.StatusConflict, "the offsets of group %q are not the progress of a redrive", deadletter.Group(name)).WithHint("delete that group to send all letters again")
		}
		at.progress.Offset = max(at.progress.Offset, from[number])
		next, exact := at.progress.Next(r.selection.Group)
		if !exact { // a broker does not run every filter that the command line does
			return nil, web.Errorf(http.StatusConflict, "some letters were redriven with --filter or --grep, and only the command line can tell which").WithHint("use " + r.command() + " for the rest")
		}
		if next > at.progress.Offset {
			at.left = at.progress.Offset
		}
		if r.previewed != nil {
			at.until = min(end, r.previewed[number])
		}
		at.until = max(at.until, next)
		r.partitions[number], from[number], ends[number] = at, next, at.until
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
	if letter.Offset >= at.until {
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
	target := r.targets[record.Topic]
	if target.count++; r.previewed != nil {
		target.records, at.offsets[record] = append(target.records, record), letter.Offset
	}
	if r.count, r.bytes = r.count+1, r.bytes+gateway.Memory(record); r.bytes >= redriveBytes || r.count == redriveLetters {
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

// apply sends what the preview has counted, as far as nobody has sent it since.
func (r *redrive) apply() error {
	p := r.page
	if text := p.word("pinned"); len(text) > 64<<10 || json.Unmarshal([]byte(text), &r.previewed) != nil || r.previewed == nil {
		return web.Invalid("the preview is missing: open the redrive again")
	}
	select {
	case p.redriving <- struct{}{}:
		defer func() { <-p.redriving }()
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
	var err error
	r.lock, err = deadletter.Acquire(p.ctx, p.client(), r.topic.Name(), pageTimeout)
	if errors.Is(err, deadletter.ErrLocked) {
		return web.Errorf(http.StatusConflict, "nothing was sent, since %v", err).WithHint("wait for it to end, and open the redrive again")
	} else if err != nil {
		return err
	}
	defer r.lock.Release()
	if err := r.read(); err != nil {
		return err
	}
	if r.obstacle != nil || r.more {
		p.add(warning("Some letters of the preview were not sent", "Open the redrive again to see what is left.")...)
	}
	if r.count == 0 {
		return nil
	}
	// A browser that leaves must not come between the records and their progress.
	ctx := context.WithoutCancel(p.ctx)
	// This commit also shows that the lock is still held.
	if err := r.commit(ctx, func(at *letterPartition) (int64, string) {
		return at.progress.Offset, at.progress.Padded(r.selection, at.until)
	}); err != nil {
		return fmt.Errorf("nothing was sent, since the progress cannot be stored: %w", err)
	}
	return r.send(ctx)
}

// send writes the records, and stores how far they were acknowledged without a gap.
func (r *redrive) send(ctx context.Context) (err error) {
	failures := map[*kgo.Record]*gateway.Error{}
	for _, target := range r.targets {
		maps.Copy(failures, target.topic.Produce(ctx, target.records))
	}
	for _, at := range r.partitions {
		for record, offset := range at.offsets {
			if failure := failures[record]; failure != nil && offset < at.until {
				at.until, err = offset, failure
			}
		}
	}
	if err = cmp.Or(err, r.commit(ctx, func(at *letterPartition) (int64, string) {
		next := at.progress.After(r.selection, at.until, at.left)
		return next.Offset, next.Metadata()
	})); err != nil {
		return fmt.Errorf("%d of %d letters are acknowledged, and the next redrive may send some again: %w", r.count-len(failures), r.count, err)
	}
	return nil
}

func (r *redrive) commit(ctx context.Context, progress func(*letterPartition) (offset int64, metadata string)) error {
	offsets := map[int32]deadletter.Offset{}
	for number, at := range r.partitions {
		offset, metadata := progress(at)
		offsets[number] = deadletter.Offset{At: offset, Metadata: metadata}
	}
	return r.lock.Commit(ctx, r.topic.Metadata().ID, offsets)
}
