package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
)

// Message is a record with its decoded value.
type Message[T any] struct {
	// Value is the decoded value. For a tombstone it is T's zero value: see [Message.IsTombstone].
	Value T
	// Key is the record's key, or "" if it has none.
	Key string
	// Record is the record as it was read, with its partition, offset and timestamp. It is what
	// [Subscription.Finish] and [Subscription.Commit] take.
	Record *Record

	asked *atomic.Bool // set for a tombstone: whether the program has called IsTombstone
}

// IsTombstone reports whether the record's value is null, which says that its key was deleted. If a
// handler or a loop is given a tombstone and does not ask, the client logs a warning.
func (m *Message[T]) IsTombstone() bool {
	if m.asked != nil {
		m.asked.Store(true)
		return true
	}
	return m.Record != nil && m.Record.Value == nil
}

// Header returns the value of the record's last header of that name, or "" if it has none.
// [HeaderValue] tells a missing header from an empty one.
func (m *Message[T]) Header(name string) string {
	if m.Record == nil {
		return ""
	}
	value, _ := HeaderValue(m.Record, name)
	return string(value)
}

// DecodeError is the error for a record whose value the topic's codec cannot read.
type DecodeError struct {
	// Record is the record as it was read.
	Record *Record
	// Err is the codec's error.
	Err error
}

// Error says where the record is, and what the codec said.
func (e *DecodeError) Error() string {
	return fmt.Sprintf("decode topic %q partition %d offset %d: %v", e.Record.Topic, e.Record.Partition, e.Record.Offset, e.Err)
}

// Unwrap gives the codec's error.
func (e *DecodeError) Unwrap() error { return e.Err }

// Decode decodes a record, which may also come from another topic, such as a dead-letter topic. If
// the codec fails or panics, the error is a [*DecodeError]. A tombstone is not an error.
// A [RecordDecoder] may wait for 30 seconds.
func (t *TypedTopic[T]) Decode(record *Record) (*Message[T], error) {
	ctx := context.Background()
	if t.decoder != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, codecWait)
		defer cancel()
	}
	return t.decode(ctx, record)
}

func (t *TypedTopic[T]) decode(ctx context.Context, record *Record) (m *Message[T], err error) {
	switch {
	case record == nil:
		return nil, fmt.Errorf("decode: %w", errNilRecord)
	case t.codec == nil:
		return nil, t.named(errNoCodec)
	case record.Value == nil:
		return &Message[T]{Key: string(record.Key), Record: record, asked: new(atomic.Bool)}, nil
	}
	defer func() {
		if p := recover(); p != nil {
			m, err = nil, &DecodeError{record, panicIn("the codec", p)}
		}
	}()
	var value T
	if t.decoder != nil {
		value, err = t.decoder.DecodeRecord(ctx, record)
	} else {
		value, err = t.codec.Decode(record.Value)
	}
	if errors.Is(err, ErrCodecUnavailable) { // programs skip the record of a DecodeError
		return nil, fmt.Errorf("topic %q partition %d offset %d: %w", record.Topic, record.Partition, record.Offset, err)
	} else if err != nil {
		return nil, &DecodeError{record, err}
	}
	return &Message[T]{Value: value, Key: string(record.Key), Record: record}, nil
}

// warnUnasked is called when the program is done with a message.
func (t *TypedTopic[T]) warnUnasked(m *Message[T]) {
	if m.asked != nil && !m.asked.Load() {
		t.warner().warnRarely("a tombstone was handled as if it had a value; check Message.IsTombstone", "topic", t.name)
	}
}

// Subscribe is [Client.Subscribe] for this topic.
func (t *TypedTopic[T]) Subscribe(ctx context.Context, options ...SubscribeOption) (*Subscription, error) {
	if err := t.readable(); err != nil {
		return nil, err
	}
	return t.client.Subscribe(ctx, append([]SubscribeOption{Topics(t.name)}, options...)...)
}

// Messages is [Subscription.Records] with each record decoded. A record that cannot be decoded is a
// turn with a [*DecodeError], under the rule of every turn: going on finishes the record, so the
// group does not read it again; leaving the loop does not. With [FinishManually] the program has to
// finish the error's Record too, or the commits of its partition stop there.
// [ErrCodecUnavailable] is the last turn, and leaves its record unfinished.
func (t *TypedTopic[T]) Messages(ctx context.Context, sub *Subscription) iter.Seq2[*Message[T], error] {
	return func(yield func(*Message[T], error) bool) {
		if t.codec == nil { // going on would finish every record unread
			yield(nil, t.named(errNoCodec))
			return
		}
		for record, err := range sub.Records(ctx) {
			var m *Message[T]
			if err == nil {
				m, err = t.decode(ctx, record)
			}
			if !yield(m, err) || errors.Is(err, ErrCodecUnavailable) {
				return
			}
			if m != nil {
				t.warnUnasked(m)
			}
		}
	}
}

// Handler makes a handler for [Client.Run] that decodes each record for handle. A record that
// cannot be decoded fails with a [Permanent] [*DecodeError].
func (t *TypedTopic[T]) Handler(handle func(ctx context.Context, m *Message[T]) error) Handler {
	if handle == nil {
		return nil
	}
	return func(ctx context.Context, record *Record) error {
		m, err := t.decode(ctx, record)
		if err != nil {
			return decodeFailure(err)
		}
		defer t.warnUnasked(m)
		return handle(ctx, m)
	}
}

// BatchHandler is [TypedTopic.Handler] for [Client.RunBatches]. If a record cannot be decoded the
// batch fails before handle is called, and RunBatches then tries its records one by one.
func (t *TypedTopic[T]) BatchHandler(handle func(ctx context.Context, messages []*Message[T]) error) BatchHandler {
	if handle == nil {
		return nil
	}
	return func(ctx context.Context, records []*Record) error {
		messages := make([]*Message[T], len(records))
		var tombstones []*Message[T] // handle may change the slice
		for i, record := range records {
			m, err := t.decode(ctx, record)
			if err != nil {
				return decodeFailure(err)
			}
			if messages[i] = m; m.asked != nil {
				tombstones = append(tombstones, m)
			}
		}
		err := handle(ctx, messages)
		for _, m := range tombstones {
			t.warnUnasked(m)
		}
		return err
	}
}

// Run is [Client.Run] for this topic, with [TypedTopic.Handler] of handle.
func (t *TypedTopic[T]) Run(ctx context.Context, handle func(ctx context.Context, m *Message[T]) error, options ...RunOption) error {
	if err := t.readable(); err != nil {
		return err
	}
	return t.client.Run(ctx, t.Handler(handle), append([]RunOption{Topics(t.name)}, options...)...)
}

// RunBatches is [Client.RunBatches] for this topic, with [TypedTopic.BatchHandler] of handle.
func (t *TypedTopic[T]) RunBatches(ctx context.Context, handle func(ctx context.Context, messages []*Message[T]) error, options ...RunOption) error {
	if err := t.readable(); err != nil {
		return err
	}
	return t.client.RunBatches(ctx, t.BatchHandler(handle), append([]RunOption{Topics(t.name)}, options...)...)
}

// RunQueue is [Client.RunQueue] for this topic, with [TypedTopic.Handler] of handle.
func (t *TypedTopic[T]) RunQueue(ctx context.Context, handle func(ctx context.Context, m *Message[T]) error, options ...RunOption) error {
	if err := t.readable(); err != nil {
		return err
	}
	return t.client.RunQueue(ctx, t.Handler(handle), append([]RunOption{Topics(t.name)}, options...)...)
}

// readable fails before anything is read: without a codec, every record would become a dead letter.
func (t *TypedTopic[T]) readable() error {
	switch {
	case t.client == nil:
		return t.named(errNoClient)
	case t.codec == nil:
		return t.named(errNoCodec)
	}
	return nil
}
