package restproxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/server/internal/http/gateway"
)

const (
	// responseBytes bounds a response, but for its first record.
	responseBytes = 1 << 20
	// holdStep is how much a response grows before it is counted again.
	holdStep = 64 << 10
	// pollPause is how long a round over a consumer's topics takes while they have no records.
	pollPause = 100 * time.Millisecond
	// longPollTopics bounds the topics of a consumer that waits by long polls, each of which holds
	// memory at a leader. One with more fetches them anew in each round.
	longPollTopics = 8
)

// These end a poll early, and are no failures.
var (
	errFull  = errors.New("the response is full")
	errAgain = errors.New("a position was reset, or other readers hold the memory")
)

type consumed struct {
	Topic     string   `json:"topic"`
	Key       any      `json:"key"`
	Value     any      `json:"value"`
	Partition int32    `json:"partition"`
	Offset    int64    `json:"offset"`
	Headers   []header `json:"headers,omitempty"`
}

type header struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// poll collects one response. It encodes each record at once, and so keeps no fetch from being freed.
type poll struct {
	*consumer
	ctx          context.Context
	decoder      *schemacodec.Decoder // nil for a format without schemas
	out          bytes.Buffer
	found        map[*position]int64 // the offset of the first record
	room, memory int64               // what is left of max_bytes, and what the records take
	held         int64
	releases     []func() // of held
}

func (c *consumer) records(ctx context.Context, op operation) (any, error) {
	if named := strings.ReplaceAll(op.Accept, plainType, ""); strings.Contains(named, "vnd.kafka.") && !strings.Contains(named, "vnd.kafka."+string(c.format)+".") {
		return nil, coded(codeOtherFormat, "this consumer has the format %s: send Accept: %s", c.format, c.format.mediaType())
	}
	if c.member == gateway.NoMember && len(c.positions) == 0 {
		return nil, coded(codeIllegalState, "the consumer has neither a subscription nor assigned partitions")
	}
	if c.failure != nil {
		return nil, c.failure
	}
	// A new position is committed too, so that the next owner does not begin at a later end.
	err := cmp.Or(c.findPositions(ctx), c.commitIfAutomatic(ctx))
	if c.giveUpRevoked(); err != nil {
		return nil, err
	}
	topics := map[string]map[int32]int64{}
	for at, p := range c.positions {
		if topics[at.Topic] == nil {
			topics[at.Topic] = map[int32]int64{}
		}
		topics[at.Topic][at.Partition] = p.next
	}
	p := &poll{consumer: c, found: map[*position]int64{}, room: op.MaxBytes, ctx: ctx}
	if schemaTypes[c.format] != "" {
		p.decoder = &schemacodec.Decoder{Codec: codecOf(c.proxy.server, c.who), Parts: [2]bool{true, true}}
	}
	defer func() {
		for _, release := range p.releases {
			release()
		}
	}()
	p.out.WriteByte('[')
	// If there are records, what has failed fails again in a later poll.
	if err := p.read(ctx, topics, time.Now().Add(op.Wait)); err != nil && err != errAgain && len(p.found) == 0 {
		return nil, err
	}
	if ctx.Err() != nil { // the client has hung up, and gets none of them
		for at, first := range p.found {
			at.next = first
		}
		return nil, ctx.Err()
	}
	return json.RawMessage(append(p.out.Bytes(), ']')), nil
}

// findPositions begins new partitions at their committed offsets, or as auto.offset.reset says.
func (c *consumer) findPositions(ctx context.Context) error {
	committed := sync.OnceValues(func() (map[gateway.TopicPartition]gateway.Committed, error) {
		return c.client().Committed(ctx, c.id.Group)
	})
	var uncommitted []gateway.TopicPartition
	for at, p := range c.positions {
		if p.next >= 0 {
			continue
		}
		all, err := committed()
		switch o, exists := all[at]; {
		case err != nil:
			return err
		case exists:
			p.next, p.committed = o.Offset, o.Offset
		case c.reset == nil:
			return coded(codeIllegalState, "partition %d of topic %q has no committed offset, and auto.offset.reset is none", at.Partition, at.Topic)
		case c.deleted[at.Topic]: // all its records came after this consumer began, so latest skips none
			p.next = 0
		default:
			uncommitted = append(uncommitted, at)
		}
	}
	return c.resetPositions(ctx, uncommitted...)
}

var errOutOfRange = coded(codeIllegalState, "a position is outside its partition's log, and auto.offset.reset is none: set another with positions")

func (c *consumer) resetPositions(ctx context.Context, partitions ...gateway.TopicPartition) error {
	switch {
	case len(partitions) == 0:
		return nil
	case c.reset == nil:
		return errOutOfRange
	}
	offsets, err := c.offsetsOf(ctx, partitions, *c.reset)
	for _, o := range offsets {
		c.positions[o.TopicPartition].next = o.Offset
	}
	return err
}

// source is a topic that a poll reads.
type source struct {
	*gateway.Reader
	topic  string
	cursor *gateway.Cursor
}

// read takes what the topics have, and if that is nothing waits for records until the deadline.
func (p *poll) read(ctx context.Context, topics map[string]map[int32]int64, deadline time.Time) error {
	var waiting []source
	for name, offsets := range topics { // in random order, so that none starves
		topic, err := p.open(ctx, name)
		if err != nil {
			return err
		}
		for partition := range offsets {
			if p.positions[gateway.TopicPartition{Topic: name, Partition: partition}].topic != topic.Metadata().ID {
				return errAgain // it has just been created again
			}
		}
		cursor := topic.CursorAt(offsets)
		s := source{topic.NewReader(ctx, cursor), name, cursor}
		defer s.Close()
		if err := p.catchUp(ctx, s, pollPause); err != nil {
			return err
		}
		if len(p.found) == 0 && len(topics) <= longPollTopics {
			waiting = append(waiting, s)
		} else {
			s.Close()
		}
	}
	for i := 0; len(p.found) == 0 && time.Now().Before(deadline); i++ {
		if len(waiting) == 0 {
			<-time.After(pollPause)
			break
		}
		if err := p.catchUp(ctx, waiting[i%len(waiting)], pollPause/time.Duration(len(waiting))); err != nil {
			return err
		}
	}
	return nil
}

// catchUp reads a topic to its end. With records in hand it does not wait long for a slow leader.
func (p *poll) catchUp(ctx context.Context, s source, wait time.Duration) error {
	for patience := time.Now().Add(shortPoll); ; {
		err := s.Poll(wait, p)
		if failure, ok := errors.AsType[*gateway.Error](err); ok && failure.Code == kerr.OffsetOutOfRange {
			// Only this one: others may be beyond the last stable offset, and valid all the same.
			return cmp.Or(p.resetPositions(ctx, gateway.TopicPartition{Topic: s.topic, Partition: failure.Partition}), errAgain)
		} else if err != nil {
			return err
		}
		if s.CaughtUp() || len(p.found) > 0 && time.Now().After(patience) {
			break
		} else if s.LacksMemory() && time.Now().After(patience) { // a heartbeat may be due
			return errAgain
		}
		// This fails for a caller who is throttled by now. The Reader would wait for up to a minute,
		// in which the consumer sends no heartbeat.
		if _, err := p.open(ctx, s.topic); gateway.HasCode(err, kerr.ThrottlingQuotaExceeded) {
			return err
		}
	}
	for partition, offset := range s.cursor.Offsets() { // past markers and aborted records
		p.positions[gateway.TopicPartition{Topic: s.topic, Partition: partition}].next = offset
	}
	return nil
}

// Gap implements gateway.Visitor. Even with latest, the consumer goes on at the oldest record that is left.
func (p *poll) Gap(gateway.Gap) error {
	if p.reset == nil {
		return errOutOfRange
	}
	return nil
}

// Record implements gateway.Visitor.
func (p *poll) Record(r *kgo.Record) error {
	r, err := p.decoded(r)
	if err != nil {
		return err
	}
	p.room, p.memory = p.room-int64(len(r.Key)+len(r.Value)), p.memory+int64(gateway.Memory(r))
	if len(p.found) > 0 && (p.room < 0 || p.memory > 2*responseBytes) {
		return errFull
	}
	if need := 2*p.memory - p.held; need > holdStep { // the response, and its copy on the way to the client
		release, err := p.proxy.server.Gateway.Hold(int(need))
		if p.held, p.releases = p.held+need, append(p.releases, release); err != nil && len(p.found) > 0 {
			return errFull
		}
	}
	out := consumed{Topic: r.Topic, Key: r.Key, Value: r.Value, Partition: r.Partition, Offset: r.Offset}
	if p.format != asBinary {
		for what, data := range map[string][]byte{"key": r.Key, "value": r.Value} {
			if data != nil && !(json.Valid(data) && utf8.Valid(data)) {
				return coded(codeKafka, "the %s at offset %d of partition %d of topic %q is not JSON: use the format binary, or pass it with positions", what, r.Offset, r.Partition, r.Topic)
			}
		}
		out.Key, out.Value = json.RawMessage(r.Key), json.RawMessage(r.Value)
	}
	out.Headers = make([]header, 0, len(r.Headers))
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, header{Key: h.Key, Value: h.Value})
	}
	if len(p.found) > 0 {
		p.out.WriteByte(',')
	}
	encoder := json.NewEncoder(&p.out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(out) // its JSON is valid
	p.out.Truncate(p.out.Len() - len("\n"))
	at := p.positions[gateway.TopicPartition{Topic: r.Topic, Partition: r.Partition}]
	if _, begun := p.found[at]; !begun {
		p.found[at] = r.Offset
	}
	at.next, at.uncommitted = r.Offset+1, true
	return nil
}
