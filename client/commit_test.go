package client_test

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
)

// committed is the group's offset in a partition, -1 if it has none.
func committed(t *testing.T, c *client.Client, group, topic string, partition int32) int64 {
	t.Helper()
	var offsets kadm.OffsetResponses
	var err error
	waitUntil(t, "a coordinator", func() bool {
		offsets, err = c.Admin().Kadm().FetchOffsets(limited(t), group)
		return !kerr.IsRetriable(err)
	})
	if err != nil {
		t.Fatal(err)
	}
	if o, ok := offsets.Lookup(topic, partition); ok {
		return o.At
	}
	return -1
}

// TestChangedRecords: what is committed, and where Until ends, does not depend on what the program
// does to the records.
func TestChangedRecords(t *testing.T) {
	t.Parallel()
	c := open(t)
	other := newTopic(t, c, 1)
	changes := map[string]func(context.Context, *client.Record) error{
		"requeued": func(ctx context.Context, r *client.Record) error { return c.Produce(ctx, r) },
		"forwarded": func(ctx context.Context, r *client.Record) error {
			r.Topic = other
			c.ProduceAsync(ctx, r, nil)
			return c.Flush(ctx)
		},
		"overwritten": func(ctx context.Context, r *client.Record) error {
			*r = client.Record{Topic: r.Topic, Offset: 1000, LeaderEpoch: 99, Context: ctx}
			return nil
		},
	}
	// Each way sees the records read so far, and returns true to leave the loop.
	ways := map[string]struct {
		turn func(context.Context, *client.Subscription, []*client.Record) (bool, error)
		want int64
	}{
		"to the end": {func(context.Context, *client.Subscription, []*client.Record) (bool, error) { return false, nil }, 5},
		"break": {func(_ context.Context, _ *client.Subscription, read []*client.Record) (bool, error) {
			return len(read) == 2, nil
		}, 1},
		"Finish": {func(_ context.Context, sub *client.Subscription, read []*client.Record) (bool, error) {
			sub.Finish(read[0])
			return true, nil
		}, 1},
		"Commit": {func(ctx context.Context, sub *client.Subscription, read []*client.Record) (bool, error) {
			if len(read) < 3 {
				return false, nil
			}
			return true, sub.Commit(ctx, read...)
		}, 3},
	}
	for changeName, change := range changes {
		topic := newTopic(t, c, 1)
		numbers(t, c, topic, 5)
		for wayName, way := range ways {
			t.Run(changeName+" "+wayName, func(t *testing.T) {
				ctx, group := limited(t), topicName(t)
				sub := subscribe(t, c, client.Topics(topic), client.Group(group), client.Until(client.At(5)))
				var read []*client.Record
				for r, err := range sub.Records(ctx) {
					if err != nil {
						t.Fatal(err)
					}
					read = append(read, r)
					changeErr := change(ctx, r)
					leave, err := way.turn(ctx, sub, read)
					if err := errors.Join(changeErr, err); err != nil {
						t.Fatal(err)
					}
					if leave {
						break
					}
				}
				if got := committed(t, c, group, topic, 0); got != way.want {
					t.Errorf("committed %d after %d records, want %d", got, len(read), way.want)
				}
			})
		}
	}
}

// TestCommitOtherRecords: a record that the loop did not give counts by its fields, unless those
// are the result of producing it.
func TestCommitOtherRecords(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, w.option())
	topic, ctx := newTopic(t, c, 1), limited(t)
	numbers(t, c, topic, 5)
	options := []client.SubscribeOption{client.Topics(topic), client.Group(topic), client.CommitManually(), client.Until(client.At(5))}
	sub := subscribe(t, c, options...)
	for r, err := range sub.Records(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		duplicate := *r
		if err := sub.Commit(ctx, &duplicate); err != nil || committed(t, c, topic, topic, 0) != 1 {
			t.Errorf("a copy: %v", err)
		}
		if err := c.Produce(ctx, &duplicate); err != nil {
			t.Fatal(err)
		}
		sub.Finish(&duplicate)
		w.want(t, "Finish has no effect")
		if sub.Commit(ctx, &duplicate) == nil || sub.Commit(ctx, nil) == nil {
			t.Error("committed a produced copy or nil")
		}
		if err := sub.Commit(ctx, &client.Record{Topic: topic, Offset: 2}); err != nil {
			t.Error(err)
		}
		break
	}
	if got := values(t, subscribe(t, c, options...)); len(got) != 2 || got[0] != "3" {
		t.Errorf("the next member read %q", got)
	}
}

func TestCommitAfterTheLoop(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic := newTopic(t, c, 1)
	numbers(t, c, topic, 2)
	options := []client.SubscribeOption{client.Topics(topic), client.Group(topic), client.Until(client.End())}
	manual := subscribe(t, c, append(options, client.CommitManually())...)
	values(t, manual)
	if err := manual.Commit(limited(t)); !errors.Is(err, client.ErrClosed) {
		t.Errorf("with finished records that are not committed: %v", err)
	}
	automatic := subscribe(t, c, options...)
	values(t, automatic)
	if err := automatic.Commit(limited(t)); err != nil {
		t.Errorf("with nothing left to commit: %v", err)
	}
}

func TestNoRecordAfterClose(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic := newTopic(t, c, 1)
	numbers(t, c, topic, 5)
	for range 8 { // a select among ready channels picks at random
		sub, read := subscribe(t, c, client.Topics(topic)), 0
		for _, err := range sub.Records(limited(t)) {
			if err == nil {
				read++
				sub.Close()
			} else if !errors.Is(err, client.ErrClosed) {
				t.Fatal(err)
			}
		}
		if read != 1 {
			t.Fatalf("read %d records", read)
		}
	}
}
