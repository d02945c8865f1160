package client

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
)

// NoVersion is the version of a key that has no record, or whose last one is a tombstone. Any other
// key's version is the offset of its last record, so 0 is a version too.
const NoVersion int64 = protocol.NoVersion

// ConflictError says that [TypedTopic.Append] stored nothing, because the key has another version.
// Read the key again, and decide anew.
type ConflictError struct {
	// Expected is the version that Append was given.
	Expected int64
	// Found is the version that the key had.
	Found int64
}

// Error names both versions.
func (e *ConflictError) Error() string { return (*keyed.ConflictError)(e).Error() }

// ErrHistoryChanged ends a [TypedTopic.History] whose records were deleted while it was read.
var ErrHistoryChanged = keyed.ErrHistoryChanged

var (
	errEmptyKey      = errors.New("the key is empty")
	errInTransaction = errors.New("keyed topics and schedules take no transactions; write to them outside Transact and ExactlyOnce")
)

// Append stores values under a key of a keyed topic (see [TopicSpec]), all or none, if the key has
// the expected version: [NoVersion] for a new key. It returns the new version, or a
// [*ConflictError]. The values may take 1 MiB together. The topic's key function is not called.
//
// Append waits for a leader until ctx ends, and for at most 30 seconds. It does not repeat a write
// that got no response: after [ErrOutcomeUnknown] the values may be stored, now or later. It fails
// in a transaction, and may overtake records of [TypedTopic.SendAsync].
func (t *TypedTopic[T]) Append(ctx context.Context, key string, expected int64, values ...T) (version int64, err error) {
	return t.appendRecords(orBackground(ctx), key, expected, func() ([]*Record, error) {
		records := make([]*Record, len(values))
		for i, value := range values {
			record, err := t.Record(value, WithKey(key))
			if err != nil {
				return nil, err
			}
			records[i] = record
		}
		return records, nil
	})
}

// AppendTombstone deletes a key of a keyed topic if it has the expected version, and otherwise
// returns a [*ConflictError]. The key's version is then [NoVersion]. Waits, transactions and
// [ErrOutcomeUnknown] are as for [TypedTopic.Append].
func (t *TypedTopic[T]) AppendTombstone(ctx context.Context, key string, expected int64) error {
	_, err := t.appendRecords(orBackground(ctx), key, expected, func() ([]*Record, error) {
		return []*Record{{Topic: t.name, Key: []byte(key)}}, nil
	})
	return err
}

// appendRecords stores the records that encode returns, if their key has the expected version.
func (t *TypedTopic[T]) appendRecords(ctx context.Context, key string, expected int64, encode func() ([]*Record, error)) (version int64, err error) {
	defer func() {
		if err != nil {
			version, err = NoVersion, failTransaction(ctx, fmt.Errorf("append: %w", err))
		}
	}()

	if err := errors.Join(t.writable(ctx), t.checkKey(key)); err != nil {
		return 0, err
	}
	records, err := encode()
	if err != nil {
		return 0, err
	}

	done := t.client.observeWrite(ctx, records)
	version, err = callKeyed(ctx, t.client, t.name, access{operation: "Write", topic: t.name}, func(ctx context.Context, k *keyedTopic) (int64, error) {
		return k.Append(ctx, expected, records...)
	})
	done(err)
	return version, err
}

// Get returns the last value of a key in a keyed topic, and its version. For an absent key these are
// T's zero value and [NoVersion]. It sees every write that was acknowledged before the call, and
// waits for a leader as [TypedTopic.Append] does. A [*DecodeError] has the record.
func (t *TypedTopic[T]) Get(ctx context.Context, key string) (value T, version int64, err error) {
	return t.get(orBackground(ctx), key, linearizable)
}

// GetStale is a faster [TypedTopic.Get] for caches and dashboards. While the partition keeps its
// leader, both return the same. Around a change of leader, GetStale may miss the writes that were
// acknowledged in the last second, also this client's, and return an older value than the call
// before. It never misses an earlier write, and never returns one that is not committed.
//
// The version is safe to pass to [TypedTopic.Append]: an outdated one gives a [*ConflictError].
func (t *TypedTopic[T]) GetStale(ctx context.Context, key string) (value T, version int64, err error) {
	return t.get(orBackground(ctx), key, mayBeStale)
}

// consistency says which writes a read by key must see.
type consistency int

const (
	linearizable consistency = iota
	mayBeStale
)

// reader returns the reader of a topic that has this consistency.
func (c consistency) reader(k *keyedTopic) keyed.Reader {
	return keyed.Reader{Topic: k.Topic, Stale: c == mayBeStale}
}

// get reads and decodes a key's last record.
func (t *TypedTopic[T]) get(ctx context.Context, key string, wanted consistency) (none T, version int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, retryLimit) // the codec may wait too
	defer cancel()

	record, err := t.lastRecord(ctx, key, wanted)
	if err != nil {
		return none, NoVersion, fmt.Errorf("get: %w", err)
	}
	if record == nil {
		return none, NoVersion, nil
	}

	m, err := t.decode(ctx, record)
	if err != nil {
		return none, NoVersion, err
	}
	return m.Value, record.Offset, nil
}

// lastRecord returns nil for an absent key.
func (t *TypedTopic[T]) lastRecord(ctx context.Context, key string, wanted consistency) (*Record, error) {
	if err := errors.Join(t.readable(), t.checkKey(key)); err != nil {
		return nil, err
	}

	reading := access{operation: "Read", topic: t.name}
	return callKeyed(ctx, t.client, t.name, reading, func(ctx context.Context, k *keyedTopic) (*Record, error) {
		return wanted.reader(k).Get(ctx, []byte(key))
	})
}

// History yields the values of a key in a keyed topic since its last tombstone, oldest first, from
// an offset on: 0 for all, or one more than a known version. It ends with the version that the key
// had when the loop began, which is the last message's Record.Offset. A compacted topic has only
// that one. The loop may go on after a [*DecodeError]; any other error is the last turn.
func (t *TypedTopic[T]) History(ctx context.Context, key string, from int64) iter.Seq2[*Message[T], error] {
	return t.history(orBackground(ctx), key, from, linearizable)
}

// HistoryStale is [TypedTopic.History] up to a version that may be as old as that of
// [TypedTopic.GetStale]. No value before that version is missing.
func (t *TypedTopic[T]) HistoryStale(ctx context.Context, key string, from int64) iter.Seq2[*Message[T], error] {
	return t.history(orBackground(ctx), key, from, mayBeStale)
}

// history makes the error of yieldHistory the last turn of a loop.
func (t *TypedTopic[T]) history(ctx context.Context, key string, from int64, wanted consistency) iter.Seq2[*Message[T], error] {
	return func(yield func(*Message[T], error) bool) {
		if err := t.yieldHistory(ctx, key, from, wanted, yield); err != nil {
			yield(nil, fmt.Errorf("history: %w", err))
		}
	}
}

// yieldHistory reads and decodes a key's records, until yield returns false.
func (t *TypedTopic[T]) yieldHistory(ctx context.Context, key string, from int64, wanted consistency, yield func(*Message[T], error) bool) error {
	if err := errors.Join(t.readable(), t.checkKey(key)); err != nil {
		return err
	}

	reading := access{operation: "Read", topic: t.name}
	k, err := callKeyed(ctx, t.client, t.name, reading, func(ctx context.Context, k *keyedTopic) (*keyedTopic, error) {
		_, err := k.Partitions(ctx)
		return k, err
	})
	if err != nil {
		return err
	}

	for page, err := range wanted.reader(k).History(ctx, []byte(key), from, retryLimit) {
		if err != nil {
			return t.client.keyedError(err, reading)
		}
		for _, record := range page.Records {
			m, err := t.decode(ctx, record)
			if !yield(m, err) || errors.Is(err, ErrCodecUnavailable) {
				return nil
			}
		}
	}
	return nil
}

// checkKey rejects "", which means no key everywhere else.
func (t *TypedTopic[T]) checkKey(key string) error {
	if key == "" {
		return t.named(errEmptyKey)
	}
	return nil
}

// writable fails in a transaction, whose abort could not take the write back.
func (t *TypedTopic[T]) writable(ctx context.Context) error {
	if transactionOf(ctx) != nil {
		return t.named(errInTransaction)
	}
	return t.readable()
}
