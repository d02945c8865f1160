package client_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
)

// copying is a handler that sends each value to a topic.
func copying(c *client.Client, to string) client.Handler {
	return func(ctx context.Context, r *client.Record) error {
		return c.Produce(ctx, &client.Record{Topic: to, Key: r.Key, Value: r.Value})
	}
}

// spread produces the numbers from one to another, each with a key of its own.
func spread(t *testing.T, c *client.Client, topic string, from, to int) {
	t.Helper()
	var records []*client.Record
	for i := from; i < to; i++ {
		records = append(records, &client.Record{Topic: topic, Key: fmt.Append(nil, i), Value: fmt.Append(nil, i)})
	}
	if err := c.Produce(limited(t), records...); err != nil {
		t.Fatal(err)
	}
}

// wantEachOnce waits until no transaction holds back the numbers below n, and finds each once.
func wantEachOnce(t *testing.T, c *client.Client, topic string, n int) {
	t.Helper()
	var got, want []string
	waitUntil(t, "all output can be read", func() bool { got = readAll(t, c, topic); return len(got) >= n })
	for i := range n {
		want = append(want, fmt.Sprint(i))
	}
	wantLines(t, slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))...)
}

func TestExactlyOnceDropsFailedAttempts(t *testing.T) {
	t.Parallel()
	var w warnings
	var acknowledged, forwarded atomic.Int64
	plain := open(t)
	in, out, dead := newTopic(t, plain, 1), newTopic(t, plain, 1), newTopic(t, plain, 1)
	c := open(t, quickGroups, w.option(), client.WithHooks(client.Hooks{
		Forwarded: func(client.Forward) { forwarded.Add(1) },
		Produced: func(_ context.Context, e client.ProduceEvent) {
			if e.Err == nil && e.Topic == out && e.Ack.Offset >= 0 {
				acknowledged.Add(1)
			}
		},
	}))
	numbers(t, plain, in, 6)
	typed := client.NewTopic(c, out, client.String(), nil)
	stop := start(t, c, func(ctx context.Context, r *client.Record) error {
		called := make(chan error)
		typed.SendAsync(ctx, fmt.Sprintf("%s/%d", r.Value, client.Attempt(ctx)), func(_ client.Ack, err error) { called <- err })
		switch err := <-called; {
		case r.Offset == 1 && client.Attempt(ctx) == 1:
			panic("once")
		case r.Offset == 2 && client.Attempt(ctx) <= 2: // until it comes from the retry topic
			return errChangedMind
		case r.Offset == 3:
			return client.Permanent(errChangedMind)
		case r.Offset == 4 && client.Attempt(ctx) == 1:
			c.ProduceAsync(ctx, &client.Record{Topic: out + "-not"}, nil)
			return nil
		default:
			return err
		}
	}, client.Topics(in), client.Group(in), client.ExactlyOnce(), client.DeadLetter(dead), client.RetryTopics(time.Millisecond),
		client.Retry(client.Backoff{Attempts: 2, First: time.Millisecond}))
	waitUntil(t, "all is committed", func() bool { return acknowledged.Load() >= 5 && forwarded.Load() >= 2 })
	if err := stop(); err != nil || acknowledged.Load() != 5 || forwarded.Load() != 2 {
		t.Errorf("%d acknowledged, %d forwarded: %v", acknowledged.Load(), forwarded.Load(), err)
	}
	wantLines(t, slices.Sorted(slices.Values(readAll(t, plain, out))), "0/1", "1/2", "2/3", "4/2", "5/1")
	for r, err := range subscribe(t, plain, client.Topics(dead), client.Until(client.End())).Records(limited(t)) {
		if err != nil || string(r.Value) != "3" || !r.Attrs.IsTransactional() {
			t.Errorf("dead letter %+v, %v", r, err)
		}
	}
	if at := committed(t, plain, in, in, 0); at != 6 {
		t.Errorf("committed %d", at)
	}
}

// TestExactlyOnceByKey: the output of records behind an unfinished one is held, within a bound, and
// is not committed at the end.
func TestExactlyOnceByKey(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, quickGroups, w.option())
	in, out := newTopic(t, c, 1), newTopic(t, c, 1)
	spread(t, c, in, 0, 40)
	options := []client.RunOption{client.Topics(in), client.Group(in), client.ExactlyOnce(), client.ByKey(2), client.MaxBufferedBytes(64 << 10), quickRetry}
	var handled, failures atomic.Int64
	large := func(ctx context.Context, r *client.Record) error {
		handled.Add(1)
		return c.Produce(ctx, &client.Record{Topic: out, Key: make([]byte, 16<<10), Value: r.Value})
	}
	stop := start(t, c, func(ctx context.Context, r *client.Record) error {
		if r.Offset == 2 {
			failures.Add(1)
			return errChangedMind
		}
		return large(ctx, r)
	}, options...)
	waitUntil(t, "it is stuck", func() bool { return groupOffset(t, c, in) == 2 && handled.Load() > 2 && failures.Load() > 20 })
	if err := stop(); err != nil || handled.Load() > 20 {
		t.Errorf("handled %d: %v", handled.Load(), err)
	}
	wantEachOnce(t, c, out, 2)
	if err := c.Run(limited(t), large, append(options, client.Until(client.End()))...); err != nil {
		t.Fatal(err)
	}
	wantEachOnce(t, c, out, 40)
}

// TestExactlyOnceWithLostCommits: of the transactions of unknown outcome, some were committed.
func TestExactlyOnceWithLostCommits(t *testing.T) {
	t.Parallel()
	var w warnings
	var ends, calls atomic.Int64
	plain := open(t)

	// Every second commit becomes an abort, and no response tells what has happened. A lost response
	// would not do, since franz-go then asks again.
	const commitFromEnd, codeFromEnd = 2, 13
	inDoubt := wire{
		rewriteRequest: func(key kmsg.Key, request []byte) {
			if key == kmsg.EndTxn && ends.Add(1)%2 == 1 {
				request[len(request)-commitFromEnd] = 0
			}
		},
		rewrite: func(key kmsg.Key, response []byte) {
			if key == kmsg.EndTxn && len(response) > codeFromEnd {
				binary.BigEndian.PutUint16(response[len(response)-codeFromEnd:], uint16(kerr.UnknownServerError.Code))
			}
		},
	}
	c := open(t, quickGroups, w.option(), inDoubt.option())
	in, out := newTopic(t, plain, 1), newTopic(t, plain, 1)
	stop := start(t, c, func(ctx context.Context, r *client.Record) error {
		calls.Add(1)
		return copying(c, out)(ctx, r)
	}, client.Topics(in), client.Group(in), client.ExactlyOnce())
	for n := 10; n <= 30; n += 10 {
		spread(t, plain, in, n-10, n)
		waitUntil(t, "it is committed", func() bool { return groupOffset(t, plain, in) == int64(n) })
	}
	if err := stop(); err != nil || calls.Load() != 30 {
		t.Errorf("%d calls: %v", calls.Load(), err)
	}
	if ends.Load() < 6 {
		t.Errorf("%d commits, want an aborted one and a real one in each of three rounds", ends.Load())
	}
	wantEachOnce(t, plain, out, 30)
}

// TestExactlyOnceZombie: a member that has not heard of its removal cannot commit its output.
func TestExactlyOnceZombie(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, quickGroups, w.option())
	in, out := newTopic(t, c, 1), newTopic(t, c, 1)
	spread(t, c, in, 0, 5)
	var rejected atomic.Bool
	unaware := wire{rewrite: func(_ kmsg.Key, response []byte) {
		// Only the response to a heartbeat is this short and ends with the error code.
		if len(response) <= 16 && bytes.HasSuffix(response, []byte{0, 0, 0, 0, 0, byte(kerr.UnknownMemberID.Code), 0}) {
			response[len(response)-2] = 0
		}
	}}
	zombie := open(t, quickGroups, w.option(), unaware.option(), client.WithHooks(client.Hooks{
		Committed: func(e client.CommitEvent) { rejected.CompareAndSwap(false, errors.Is(e.Err, client.ErrLostPartitions)) },
	}))
	options := []client.RunOption{client.Topics(in), client.Group(in), client.ExactlyOnce()}
	var replaced atomic.Bool
	stop := start(t, zombie, func(ctx context.Context, r *client.Record) error {
		if replaced.CompareAndSwap(false, true) {
			expel(t, c, in)
			if err := c.Run(limited(t), copying(c, out), append(options, client.Until(client.End()))...); err != nil {
				t.Error(err)
			}
		}
		return copying(zombie, out)(ctx, r)
	}, options...)
	waitUntil(t, "the zombie is rejected", func() bool { return rejected.Load() && len(readAll(t, c, out, client.ReadUncommitted())) > 5 })
	stop()
	wantEachOnce(t, c, out, 5)
}

// TestExactlyOnceThroughFaults: members come and go, an operator fences one, and a broker is killed.
func TestExactlyOnceThroughFaults(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3),
		millracetest.Setting("offsets.topic.num.partitions", "1"), millracetest.Setting("transaction.state.log.num.partitions", "1"))
	var w warnings
	c := cluster.Client(w.option())
	for i, protocol := range []client.RunOption{nil, client.ConsumerProtocol()} {
		in, out, n := newTopic(t, c, 3), newTopic(t, c, 2), 0
		join := func() (stop func() error) {
			return start(t, c, copying(c, out), client.Topics(in), client.Group(in), client.ExactlyOnce(), client.ByKey(4), protocol)
		}
		during := func(fault func()) {
			spread(t, c, in, n, n+50)
			fault()
			n += 100
			spread(t, c, in, n-50, n)
			waitUntil(t, "it is committed", func() bool {
				offsets, _ := c.Admin().Committed(limited(t), in)
				return offsets[in][0]+offsets[in][1]+offsets[in][2] == int64(n)
			})
		}
		first, second := join(), func() error { return nil }
		during(func() {})
		during(func() { second = join() })
		during(func() {
			all, _ := c.Admin().Transactions(limited(t))
			for _, info := range all {
				err := c.Admin().AbortTransaction(limited(t), info.ID) // it fences, even if a commit is faster
				if err != nil && !errors.Is(err, client.ErrCommitted) && !errors.Is(err, client.ErrOutcomeUnknown) {
					t.Error(err)
				}
			}
		})
		during(func() { first() })
		if i == 1 {
			during(func() { cluster.Kill(cluster.Leader("__transaction_state", 0)) })
		}
		if err := second(); err != nil {
			t.Error(err)
		}
		wantEachOnce(t, c, out, n)
		cluster.ExpectCommitted(in, in)
	}
}

func TestExactlyOnceWithoutOutput(t *testing.T) {
	t.Parallel()
	c := open(t, quickGroups)
	in := newTopic(t, c, 1)
	numbers(t, c, in, 3)
	err := c.RunBatches(limited(t), func(context.Context, []*client.Record) error { return nil },
		client.Topics(in), client.Group(in), client.ExactlyOnce(), client.Until(client.End()))
	if at := committed(t, c, in, in, 0); err != nil || at != 3 {
		t.Errorf("committed %d: %v", at, err)
	}
}

func TestExactlyOnceRejections(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, quickGroups, w.option())
	in, compacted := newTopic(t, c, 1), limitedTopic(t, c, 2000, "cleanup.policy", "compact")
	err := c.Run(limited(t), copying(c, compacted), client.Topics(in), client.ExactlyOnce(), client.ReadUncommitted(), client.ConsumerProtocol())
	wantErrorWith(t, err, "ExactlyOnce needs Group", "cannot be used with ReadUncommitted", "ConsumerProtocol needs Group")

	numbers(t, c, in, 1) // without a key
	err = c.Run(limited(t), copying(c, compacted), client.Topics(in), client.Group(in), client.ExactlyOnce(), client.Retry(client.Backoff{Attempts: 1}))
	if wantErrorWith(t, err, "has no key", compacted); groupOffset(t, c, in) != 0 || !strings.Contains(client.Hint(err), "key") {
		t.Errorf("committed %d; the hint is %q", groupOffset(t, c, in), client.Hint(err))
	}
}
