package client_test

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
)

// TestOffsetsDuringARebalance has the generation change while the offsets are on their way, and the
// partition stay. A program that took ErrLostPartitions at its word would skip the record.
func TestOffsetsDuringARebalance(t *testing.T) {
	t.Parallel()
	ctx := limited(t)
	rejected, reject := context.WithCancel(ctx)
	defer reject()
	var member atomic.Bool
	c := open(t, quickGroups, wire{rewrite: func(key kmsg.Key, response []byte) {
		if key == kmsg.JoinGroup && member.Load() { // the member hears of the generation late
			<-rejected.Done()
		} else if bytes.HasSuffix(response, []byte{0, byte(kerr.IllegalGeneration.Code), 0, 0, 0}) {
			reject()
		}
	}}.option())
	topic := newTopic(t, c, 1)
	numbers(t, c, topic, 1)
	tr := transactor(t, c, topic)
	sub := subscribe(t, c, client.Topics(topic), client.Group(topic), client.CommitManually())
	for r, err := range sub.Records(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		if !member.Swap(true) {
			subscribe(t, open(t, quickGroups), client.Topics(newTopic(t, c, 1)), client.Group(topic))
		}
		mustTransact(t, tr, func(ctx context.Context) error {
			return errors.Join(sending(c, topic, "next", nil)(ctx), sub.Commit(ctx, r))
		})
		if rejected.Err() != nil {
			if offsets, err := c.Admin().Committed(ctx, topic); offsets[topic][0] != r.Offset+1 {
				t.Errorf("offset %d: committed %v: %v", r.Offset, offsets, err)
			}
			break
		}
	}
}

// TestCanceledReconnectIsNotFencing ends the context while the Transactor gets a new epoch.
func TestCanceledReconnectIsNotFencing(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(limited(t))
	defer cancel()
	var untilCancel atomic.Int32
	c := open(t, wire{lose: func(key kmsg.Key) (_, response bool) {
		if key != kmsg.InitProducerID || untilCancel.Add(-1) != 0 {
			return false, false
		}
		cancel()
		return false, true
	}}.option())
	id := newTopic(t, c, 1)
	tr := transactor(t, c, id)
	epoch := func() int16 {
		found, err := c.Admin().Transactions(limited(t), id)
		if err != nil {
			t.Fatal(err)
		}
		return found[0].ProducerEpoch
	}
	wantOutcome(t, tr.Transact(ctx, func(ctx context.Context) error { return c.Produce(ctx, nil) }), client.ErrAborted)
	before := epoch()
	untilCancel.Store(2) // the first asks whether the id has a newer holder
	wantOutcome(t, tr.Transact(ctx, sending(c, id, "canceled", nil)), client.ErrAborted)
	waitUntil(t, "the coordinator has had both requests", func() bool { return epoch() >= before+2 })
	mustTransact(t, tr, sending(c, id, "next", nil))
	wantLines(t, readAll(t, c, id), "next")
}

// TestCallbacksSendInTheTransaction has a callback send when the function may have returned.
func TestCallbacksSendInTheTransaction(t *testing.T) {
	t.Parallel()
	c := open(t, quickGroups)
	in, out := newTopic(t, c, 1), newTopic(t, c, 1)
	chained := func(ctx context.Context) error {
		c.ProduceAsync(ctx, &client.Record{Topic: in, Value: []byte("first")}, func(*client.Record, error) {
			c.ProduceAsync(ctx, &client.Record{Topic: out, Value: []byte("second")}, nil)
		})
		return nil
	}
	mustTransact(t, transactor(t, c, in), chained)
	wantLines(t, readAll(t, c, out), "second")
	err := c.Run(limited(t), func(ctx context.Context, _ *client.Record) error { return chained(ctx) },
		client.Topics(in), client.Group(in), client.ExactlyOnce(), client.Until(client.End()))
	if err != nil {
		t.Fatal(err)
	}
	wantLines(t, readAll(t, c, out), "second", "second")
}

// TestAbortAfterCommits aborts a transaction that its producer has committed since it was described.
func TestAbortAfterCommits(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic := newTopic(t, c, 1)
	for later, want := range []error{client.ErrCommitted, client.ErrOutcomeUnknown} {
		id := topic + string(rune('a'+later))
		tr := transactor(t, c, id)
		var found []client.TransactionInfo
		mustTransact(t, tr, func(ctx context.Context) (err error) {
			if err = sending(c, topic, "first", nil)(ctx); err == nil {
				found, err = c.Admin().Transactions(ctx, id)
			}
			return err
		})
		for range later {
			mustTransact(t, tr, sending(c, topic, "later", nil))
		}
		if err := c.Admin().AbortDescribed(limited(t), found[0]); !errors.Is(err, want) {
			t.Errorf("after %d more: %v", later, err)
		}
		wantOutcome(t, tr.Transact(limited(t), sending(c, topic, "fenced", nil)), client.ErrFenced)
	}
}
