// Package keyed makes the requests for keyed topics and schedules: conditional appends, reads by
// key, and listing and canceling scheduled records. A call follows the partition's leader until its
// context ends, so the caller sets a deadline.
package keyed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
)

const (
	firstPause, lastPause = 10 * time.Millisecond, 250 * time.Millisecond
	// readTimeout bounds one attempt to read, since a frozen broker never responds.
	readTimeout = 5 * time.Second
	// defaultIdleAfter is the IdleAfter of a new Topic.
	defaultIdleAfter = 50 * time.Millisecond
)

var (
	// ErrNotKeyed is the error for a topic that would ignore a condition, also one of Kafka.
	ErrNotKeyed = errors.New(rules.NotKeyed)
	// ErrUnknownOutcome means that an append may have been stored.
	ErrUnknownOutcome = errors.New("the outcome is unknown; read the key to find out")
	// ErrNotSent is for a Transport to wrap if a request certainly has not reached the broker.
	ErrNotSent = errors.New("the request was not sent")
)

// Error is a broker's rejection.
type Error struct {
	Code    *kerr.Error
	Message string // may be empty
}

func (e *Error) Error() string { return cmp.Or(e.Message, e.Code.Error()) }
func (e *Error) Unwrap() error { return e.Code }

func errorOf(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return &Error{kerr.TypedErrorForCode(code), *cmp.Or(message, new(""))}
}

var murmur2 = kgo.StickyKeyPartitioner(nil).ForTopic("") // it has no state for records with a key

var probes = sync.Pool{New: func() any { return new(kgo.Record) }}

// PartitionOf returns the partition that Java's client gives a key. A nil key counts as empty.
func PartitionOf(key []byte, partitions int32) int32 {
	if partitions == 1 {
		return 0
	}
	r := probes.Get().(*kgo.Record)
	if r.Key = key; key == nil {
		r.Key = []byte{}
	}
	partition := murmur2.Partition(r, int(partitions))
	r.Key = nil
	probes.Put(r)
	return int32(partition)
}

// Topic is a keyed topic. It remembers the leaders, and is safe for concurrent use.
type Topic struct {
	// IdleAfter is the pause after which Append first checks its connection.
	IdleAfter time.Duration

	transport ops.Transport
	name      string
	layout    atomic.Pointer[layout]
}

type layout struct {
	id        [16]byte
	leaders   []int32  // by partition
	responded sync.Map // by broker: the time.Time of its last response to a Produce request
}

func (l *layout) partitionOf(key []byte) int32 { return PartitionOf(key, int32(len(l.leaders))) }

// NewTopic sends no request.
func NewTopic(transport ops.Transport, name string) *Topic {
	return &Topic{IdleAfter: defaultIdleAfter, transport: transport, name: name}
}

// describe returns the remembered layout, or asks for it. It needs only Describe on the topic.
func (t *Topic) describe(ctx context.Context) (*layout, error) {
	if l := t.layout.Load(); l != nil {
		return l, nil
	}
	query := ops.MetadataQuery{Topics: []string{t.name}, Optional: ops.IsOptional(ctx), Tags: []uint32{tags.Keyed}}
	response, err := query.Ask(ctx, ops.AnyBroker(t.transport))
	if err != nil {
		return nil, err
	}
	topics := response.Topics
	if len(topics) != 1 {
		return nil, errMalformed
	} else if err := errorOf(topics[0].ErrorCode, nil); err != nil {
		return nil, err
	} else if !tags.Has(&topics[0].UnknownTags, tags.Keyed) || len(topics[0].Partitions) == 0 {
		return nil, ErrNotKeyed
	}
	l := &layout{id: topics[0].TopicID}
	slices.SortFunc(topics[0].Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	for _, p := range topics[0].Partitions {
		l.leaders = append(l.leaders, p.Leader)
	}
	t.layout.Store(l)
	return l, nil
}

var (
	errMalformed = errors.New("the broker's response is malformed")
	errNoLeader  = &Error{kerr.LeaderNotAvailable, "the partition has no leader; see: millrace cluster health"}
)

// retry calls try until it succeeds, fails for good, or ctx ends.
func (t *Topic) retry(ctx context.Context, try func(*layout) error) error {
	var last error
	for pause := firstPause; ctx.Err() == nil; pause = min(2*pause, lastPause) {
		l, err := t.describe(ctx)
		if err == nil {
			err = try(l)
		} else if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return err
		}
		if _, conflict := errors.AsType[*ConflictError](err); err == nil || conflict {
			return err
		}
		if t.layout.CompareAndSwap(l, nil); !passes(err) {
			return err
		} else if ctx.Err() == nil {
			last = err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	if last == nil {
		return ctx.Err()
	}
	return fmt.Errorf("%w: %w", ctx.Err(), last)
}

// passes reports whether another attempt is safe, and may succeed.
func passes(err error) bool {
	if errors.Is(err, ErrUnknownOutcome) {
		return false
	} else if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Retriable
	}
	_, network := errors.AsType[net.Error](err)
	return network || errors.Is(err, ErrNotSent) || errors.Is(err, io.EOF) || errors.As(err, new(unanswered))
}

// ask sends a request that changes nothing.
func (t *Topic) ask(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	response, err := t.transport.RequestBroker(ctx, broker, request)
	if err != nil && !errors.Is(err, kgo.ErrClientClosed) {
		err = unanswered{err}
	}
	return response, err
}

// unanswered is an error of ask.
type unanswered struct{ error }

func (e unanswered) Unwrap() error { return e.error }

// Partitions returns how many the topic has, or ErrNotKeyed.
func (t *Topic) Partitions(ctx context.Context) (n int32, err error) {
	err = t.retry(ctx, func(l *layout) error { n = int32(len(l.leaders)); return nil })
	return n, err
}
