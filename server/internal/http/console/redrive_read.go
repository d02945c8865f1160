package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

// One redrive ends at so many letters or bytes, or after reading for so long.
const redriveLetters, redriveBytes, redriveTime = 5000, 8 << 20, 8 * time.Second

var errRedriveFull = errors.New("the redrive is full")

// letterSpans returns each partition of a dead-letter topic with what has been sent of it. It reads the
// progress before the ends, so that no other redrive can have taken it beyond them.
func (p *page) letterSpans(topic *gateway.Topic) (map[int32]deadletter.Span, error) {
	name := topic.Name()
	fetch := func(group string) (map[int32]deadletter.Offset, error) {
		committed, err := p.client().Committed(p.ctx, group)
		offsets := map[int32]deadletter.Offset{}
		for at, c := range committed {
			if at.Topic == name {
				offsets[at.Partition] = deadletter.Offset{At: c.Offset, Metadata: c.Metadata}
			}
		}
		return offsets, err
	}
	notProgress := web.Errorf(http.StatusConflict, "the offsets of group %q are not the progress of a redrive", rules.RedriveGroup(name)).
		WithHint("delete that group to send all letters again")

	stored, err := fetch(rules.RedriveGroup(name))
	if err != nil {
		return nil, err
	}
	progress, err := deadletter.Load(name, stored, fetch)
	if errors.Is(err, deadletter.ErrBadProgress) {
		return nil, notProgress
	}
	if err != nil {
		return nil, err
	}

	whole, err := topic.Seek(p.ctx, nil, gateway.Start, &gateway.End)
	if err != nil {
		return nil, err
	}

	spans := map[int32]deadletter.Span{}
	starts := whole.Offsets()
	for number, end := range whole.Following().Offsets() {
		span, err := deadletter.NewSpan(name, number, progress[number], starts[number], end)
		if err != nil {
			return nil, notProgress
		}
		spans[number] = span
	}
	return spans, nil
}

// readLetters gives a visitor the records of a cursor, until it fails or the time is over. It reports
// whether that were all.
func (p *page) readLetters(topic *gateway.Topic, cursor *gateway.Cursor, deadline time.Time, v gateway.Visitor) (complete bool, err error) {
	reader := topic.NewReader(p.ctx, cursor)
	defer reader.Close()

	for err == nil && !reader.Done() && time.Now().Before(deadline) {
		err = reader.Poll(time.Until(deadline), v)
	}
	return reader.Done(), err
}

// letterVisitor is a gateway.Visitor that reads until it returns false.
type letterVisitor func(*kgo.Record) (more bool)

var errReadEnough = errors.New("the visitor has read enough")

// Gap implements gateway.Visitor.
func (letterVisitor) Gap(gateway.Gap) error { return nil }

// Record implements gateway.Visitor.
func (visit letterVisitor) Record(letter *kgo.Record) error {
	if !visit(letter) {
		return errReadEnough
	}
	return nil
}

// begin finds what is left to read.
func (r *redrive) begin() (*gateway.Cursor, error) {
	spans, err := r.page.letterSpans(r.topic)
	if err != nil {
		return nil, err
	}
	r.states = r.page.statesOf(spans)

	from, ends := map[int32]int64{}, map[int32]int64{}
	for number, span := range spans {
		next, _ := span.Progress.Next(r.failed.Name)
		at := &letterPartition{Span: span, left: span.End}
		if next > span.Progress.Offset {
			// The letters before next are not read, and some are other groups'.
			at.left = span.Progress.Offset
		}
		if r.previewed != nil {
			// The user has confirmed only the letters of the preview.
			at.endBefore(r.previewed[number])
		}
		if at.End < next {
			// Another redrive has sent all that was previewed, and more. Nothing is left to read.
			at.End = next
		}

		r.partitions[number] = at
		from[number], ends[number] = next, at.End
	}
	return r.topic.CursorAt(from).Until(ends), nil
}

// read finds the letters to send. Of a queue's, it also asks whether their originals are still there.
func (r *redrive) read() error {
	cursor, err := r.begin()
	if err != nil {
		return err
	}

	complete, err := r.page.readLetters(r.topic, cursor, time.Now().Add(redriveTime), r)
	if err != nil && err != errRedriveFull {
		return err
	}
	r.more = !complete

	// If the redrive is full or out of time, it ends where the reading has.
	for number, next := range cursor.Offsets() {
		r.partitions[number].endBefore(next)
	}

	if !r.failed.Queue {
		return nil
	}

	var letters []*kgo.Record
	for _, at := range r.partitions {
		for _, letter := range at.letters {
			letters = append(letters, letter.Record)
		}
	}
	return r.checkOriginals(letters)
}

// checkOriginals asks what would become of a queue's letters.
func (r *redrive) checkOriginals(letters []*kgo.Record) error {
	err := r.queue().Check(r.page.ctx, letters, &r.check)
	switch {
	case errors.Is(err, kerr.GroupAuthorizationFailed), errors.Is(err, kerr.TopicAuthorizationFailed):
		return web.Errorf(http.StatusForbidden, "nothing was sent: %v", err).WithHint("a redrive needs Read on the queue and on its topics")
	case err != nil:
		return web.Errorf(http.StatusConflict, "nothing was sent: %v", err)
	}
	return nil
}

// Gap implements gateway.Visitor.
func (*redrive) Gap(gateway.Gap) error { return nil }

// Record implements gateway.Visitor.
func (r *redrive) Record(record *kgo.Record) error {
	at := r.partitions[record.Partition]
	if record.Offset >= at.End || at.Progress.SentAhead(record.Offset) {
		return nil
	}
	if rules.LetterHeader(record, protocol.HeaderErrorGroup) != r.failed.Name {
		at.left = min(at.left, record.Offset)
		return nil
	}

	switch r.states.of(record) {
	case deadletter.Redriven:
		return nil
	case deadletter.Undetermined:
		return web.Errorf(http.StatusConflict, "some letters were redriven with --filter or --grep, and only the command line can tell which").
			WithHint("for the rest, use: " + r.command())
	}

	letter, err := r.letterOf(ops.CloneRecord(record))
	if err != nil {
		// This letter cannot be sent, and holds up the later ones of its partition.
		at.endBefore(record.Offset)
		r.obstacle = cmp.Or(r.obstacle, err)
		return nil
	}

	at.letters = append(at.letters, letter)
	r.origins[rules.OriginOf(record).Topic]++
	r.count++
	r.bytes += letter.Bytes

	if r.bytes >= redriveBytes || r.count == redriveLetters {
		return errRedriveFull
	}
	return nil
}

// letterOf returns what to send for a dead letter, or why nothing can be.
func (r *redrive) letterOf(letter *kgo.Record) (deadletter.Letter, error) {
	if r.failed.Queue {
		return deadletter.QueueLetter(letter, gateway.Memory(letter)), nil
	}

	record, create, err := r.failed.Route(letter, r.describe)
	if err != nil {
		return deadletter.Letter{}, err
	}

	if err := r.routes.Check(r.page.ctx, letter, record.Topic, true); err != nil {
		return deadletter.Letter{}, err
	}

	if create {
		r.newRetryTopics[record.Topic] = rules.OriginOf(letter).Topic
	} else if err := r.checkFits(letter, record); err != nil {
		return deadletter.Letter{}, err
	}
	return deadletter.Letter{Offset: letter.Offset, Record: record, Bytes: gateway.Memory(record)}, nil
}

func (r *redrive) queue() deadletter.Queue {
	describe := func(_ context.Context, name string) (rules.LetterTarget, error) { return r.describe(name) }
	return deadletter.Queue{Group: r.failed.Name, Brokers: r.page.client(), Patience: redriveTime, Describe: describe, Routes: &r.routes, CopyMissing: r.copyMissing}
}

// mayBeForged is that of deadletter.Routes.
func (p *page) mayBeForged(_ context.Context, route tags.LetterRoute) (bool, error) {
	return p.config.Authorizer.LettersMayBeForged(route), nil
}

// checkFits fails if a letter's record is one that its topic does not take.
func (r *redrive) checkFits(letter, record *kgo.Record) error {
	if err := r.targets[record.Topic].check(record); err != nil {
		return &rules.UnroutableError{Place: rules.Place(letter), Topic: record.Topic, Reason: err}
	}
	return nil
}

// describe opens a target, once.
func (r *redrive) describe(name string) (rules.LetterTarget, error) {
	if r.targets[name] == nil {
		r.targets[name] = r.openTarget(name)
	}
	return r.targets[name].LetterTarget, nil
}

func (r *redrive) openTarget(name string) *redriveTarget {
	topic, err := r.page.Open(acl.Write, name)
	if gateway.HasCode(err, kerr.UnknownTopicOrPartition) {
		err = rules.ErrNoTopic
	}
	if err != nil {
		return &redriveTarget{LetterTarget: rules.LetterTarget{Unavailable: err}}
	}

	topic.CompressLargeRecords()

	described := rules.LetterTarget{Partitions: int(topic.Partitions()), Internal: topic.Metadata().Internal, KeepsAll: !topic.KeepsLatestOfKey()}
	described.Keyed = topic.Metadata().Keyed()
	described.Compacted = r.page.Server.Gateway.IsCompacted(topic.Metadata())
	return &redriveTarget{LetterTarget: described, topic: topic, check: topic.Checker()}
}
