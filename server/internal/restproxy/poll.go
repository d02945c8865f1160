package restproxy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/gateway"
)

const (
	// responseBytes bounds a response, but for its first record.
	responseBytes = 1 << 20
	// pollPause is the time between two rounds over several topics. A single one gets a long poll.
	pollPause = 100 * time.Millisecond
)

var errFull = errors.New("the response is full")

type consumed struct {
	Topic     string   `json:"topic"`
	Key       any      `json:"key"`
	Value     any      `json:"value"`
	Partition int32    `json:"partition"`
	Offset    int64    `json:"offset"`
	Headers   []header `json:"headers,omitempty"`
}

// poll collects one response.
type poll struct {
	*consumer
	found        []consumed
	room, memory int64 // what is left of max_bytes, and what the records take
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
	if err := cmp.Or(c.findPositions(ctx), c.commitIfAutomatic(ctx)); err != nil {
		return nil, err
	}
	topics := map[string]map[int32]int64{}
	for at, p := range c.positions {
		if topics[at.Topic] == nil {
			topics[at.Topic] = map[int32]int64{}
		}
		topics[at.Topic][at.Partition] = p.next
	}
	p := &poll{consumer: c, found: []consumed{}, room: op.MaxBytes}
	if len(topics) != 1 {
		op.Wait = 0
	}
	for name, offsets := range topics { // in random order, so that none starves
		if err := p.read(ctx, name, offsets, time.Now().Add(op.Wait)); err != nil && len(p.found) == 0 {
			return nil, err
		} else if err != nil { // what has failed fails again in a later poll
			break
		}
	}
	if len(topics) != 1 && len(p.found) == 0 {
		<-time.After(pollPause)
	}
	if ctx.Err() != nil { // the client has hung up, and gets none of them
		for _, r := range slices.Backward(p.found) {
			c.positions[gateway.TopicPartition{Topic: r.Topic, Partition: r.Partition}].next = r.Offset
		}
		return nil, ctx.Err()
	}
	return p.found, nil
}

// findPositions begins new partitions at their committed offsets, or as auto.offset.reset says.
func (c *consumer) findPositions(ctx context.Context) error {
	committed := sync.OnceValues(func() (map[gateway.TopicPartition]gateway.Committed, error) {
		return c.client().Committed(ctx, c.id.Group)
	})
	for at, p := range c.positions {
		if now, exists := c.proxy.cluster.View().TopicNamed(at.Topic); exists && now.ID != p.topic {
			*p = *newPosition(now.ID) // the topic was deleted and created again
		}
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
		default:
			offset, err := c.offsetOf(ctx, at, *c.reset)
			if err != nil {
				return err
			}
			p.next = offset
		}
	}
	return nil
}

func (p *poll) read(ctx context.Context, name string, offsets map[int32]int64, deadline time.Time) error {
	topic, err := p.open(ctx, name)
	if err != nil {
		return err
	}
	cursor := topic.CursorAt(offsets)
	reader := topic.NewReader(ctx, cursor)
	defer reader.Close()
	for patience := time.Now().Add(shortPoll); ; {
		if len(p.found) == 0 && reader.CaughtUp() && time.Now().After(deadline) || len(p.found) > 0 && (reader.CaughtUp() || time.Now().After(patience)) {
			break
		}
		err := reader.Poll(pollPause, p)
		if failure, ok := errors.AsType[*gateway.Error](err); ok && failure.Code == kerr.OffsetOutOfRange {
			return p.resetBeyondEnd(ctx, topic, failure.Partition)
		} else if err != nil {
			return err
		}
	}
	for partition, offset := range cursor.Offsets() { // past markers and aborted records
		p.positions[gateway.TopicPartition{Topic: name, Partition: partition}].next = offset
	}
	return nil
}

var errOutOfRange = coded(codeIllegalState, "a position is outside its partition's log, and auto.offset.reset is none: set another with positions")

// resetBeyondEnd resets the one position that a leader has rejected. Others may be beyond the last
// stable offset, and valid all the same.
func (p *poll) resetBeyondEnd(ctx context.Context, topic *gateway.Topic, partition int32) error {
	if p.reset == nil {
		return errOutOfRange
	}
	offsets, err := topic.Offsets(ctx, []int32{partition}, *p.reset)
	if err == nil {
		p.positions[gateway.TopicPartition{Topic: topic.Name(), Partition: partition}].next = offsets[partition]
	}
	return err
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
	p.room, p.memory = p.room-int64(len(r.Key)+len(r.Value)), p.memory+int64(gateway.Memory(r))
	if len(p.found) > 0 && (p.room < 0 || p.memory > 2*responseBytes) {
		return errFull
	}
	out := consumed{Topic: r.Topic, Key: r.Key, Value: r.Value, Partition: r.Partition, Offset: r.Offset}
	if p.format == asJSON {
		for what, data := range map[string][]byte{"key": r.Key, "value": r.Value} {
			if data != nil && !(json.Valid(data) && utf8.Valid(data)) {
				return coded(codeKafka, "the %s at offset %d of partition %d of topic %q is not JSON: use the format binary, or pass it with positions", what, r.Offset, r.Partition, r.Topic)
			}
		}
		out.Key, out.Value = json.RawMessage(r.Key), json.RawMessage(r.Value)
	}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, header{Key: exactString(h.Key), Value: h.Value})
	}
	p.found = append(p.found, out)
	p.positions[gateway.TopicPartition{Topic: r.Topic, Partition: r.Partition}].next = r.Offset + 1
	return nil
}
