package client_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
)

// firstValues reads n records, finishes them, and returns their values in sorted order.
func firstValues(t *testing.T, sub *client.Subscription, n int) []string {
	t.Helper()
	var got []string
	for r, err := range sub.Records(limited(t)) {
		if err != nil {
			t.Fatalf("after %q: %v", got, err)
		}
		if got = append(got, string(r.Value)); len(got) == n {
			sub.Finish(r)
			break
		}
	}
	slices.Sort(got)
	return got
}

func produceValue(t *testing.T, c *client.Client, topic string, partition int32, value string) {
	t.Helper()
	if err := c.Produce(limited(t), &client.Record{Topic: topic, Partition: partition, Value: []byte(value)}); err != nil {
		t.Fatal(err)
	}
}

// TestGroupFromTheEnd produces while the member cannot have joined: its connections stand still.
func TestGroupFromTheEnd(t *testing.T) {
	t.Parallel()
	for name, commits := range map[string]client.SubscribeOption{"automatic": client.CommitEvery(time.Second), "manual": client.CommitManually()} {
		t.Run(name, func(t *testing.T) {
			c := open(t, client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner())))
			topic, f := newTopic(t, c, 1), &frost{}
			produceValue(t, c, topic, 0, "old")
			f.freeze()
			defer f.thaw()
			sub := subscribe(t, c, client.Topics(topic), client.Group(topic), client.From(client.End()), commits, client.SubscribeKgo(kgo.Dialer(f.dial)))
			if got, want := committed(t, c, topic, topic, 0), map[string]int64{"automatic": 1, "manual": -1}[name]; got != want {
				t.Errorf("Subscribe committed %d, want %d", got, want)
			}
			produceValue(t, c, topic, 0, "new")
			if err := c.Admin().Grow(limited(t), topic, 2); err != nil {
				t.Fatal(err)
			}
			produceValue(t, open(t, client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner()))), topic, 1, "added")
			f.thaw()
			if got := firstValues(t, sub, 2); !slices.Equal(got, []string{"added", "new"}) {
				t.Errorf("read %q", got)
			}
		})
	}
}

// TestLaterMemberStartsWhereTheGroupDid: the group is not empty when the member for the second
// topic subscribes, so that member commits its start once it has the partition.
func TestLaterMemberStartsWhereTheGroupDid(t *testing.T) {
	t.Parallel()
	c := open(t, client.WithKgo(kgo.HeartbeatInterval(20*time.Millisecond)))
	first, second, ctx := newTopic(t, c, 1), newTopic(t, c, 1), limited(t)
	member := func(topic string) *client.Subscription {
		return subscribe(t, c, client.Topics(topic), client.Group(first), client.From(client.End()))
	}
	for resident := member(first); len(resident.Assigned()) == 0 && ctx.Err() == nil; {
		time.Sleep(time.Millisecond)
	}
	produceValue(t, c, second, 0, "old")
	early := member(second)
	produceValue(t, c, second, 0, "new")
	for committed(t, c, first, second, 0) < 0 && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	if err := early.Close(); err != nil {
		t.Fatal(err)
	}
	if got := firstValues(t, member(second), 1); got[0] != "new" {
		t.Errorf("read %q", got)
	}
}

// TestUntilDeletedRecords: the loop ends although no record comes that would show it the end.
func TestUntilDeletedRecords(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic, f := newTopic(t, c, 1), &frost{}
	numbers(t, c, topic, 5)
	at := func(offset int64) (offsets kadm.Offsets) {
		offsets.AddOffset(topic, 0, offset, -1)
		return offsets
	}
	if err := c.Admin().Kadm().CommitAllOffsets(limited(t), topic, at(1)); err != nil {
		t.Fatal(err)
	}
	f.freeze()
	defer f.thaw()
	reading := subscribe(t, c, client.Topics(topic), client.Until(client.End()), client.SubscribeKgo(kgo.Dialer(f.dial)))
	reading.LookEvery(10 * time.Millisecond)
	if deleted, err := c.Admin().Kadm().DeleteRecords(limited(t), at(5)); err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted.Error())
	}
	f.thaw()
	member := subscribe(t, c, client.Topics(topic), client.Group(topic), client.Until(client.End()))
	member.LookEvery(time.Hour)
	if got := append(values(t, reading), values(t, member)...); len(got) > 0 {
		t.Errorf("read %q", got)
	}
}

func TestGroupWithAHighMetadataMinAge(t *testing.T) {
	t.Parallel()
	c := open(t)
	subscribe(t, c, client.Topics(newTopic(t, c, 1)), client.Group(topicName(t)), client.SubscribeKgo(kgo.MetadataMinAge(time.Minute)))
}

func TestPartitionAddedWhileTheGroupWasDown(t *testing.T) {
	t.Parallel()
	manual := client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, option := range []client.SubscribeOption{nil, client.Until(client.End())} {
		c := open(t, manual)
		topic := newTopic(t, c, 1)
		member := func() *client.Subscription {
			return subscribe(t, c, client.Topics(topic), client.Group(topic), client.From(client.End()), option)
		}
		produceValue(t, c, topic, 0, "old")
		if err := errors.Join(member().Close(), c.Admin().Grow(limited(t), topic, 2)); err != nil {
			t.Fatal(err)
		}
		produceValue(t, open(t, manual), topic, 1, "added")
		second := member()
		produceValue(t, open(t, manual), topic, 1, "later")
		if got := firstValues(t, second, 1); !slices.Equal(got, []string{"added"}) {
			t.Errorf("read %q", got)
		}
	}
}

// The group has committed only what it read, so the other partitions lack an offset although
// they are old.
func TestUncommittedPartitionsDoNotCountAsAdded(t *testing.T) {
	t.Parallel()
	c := open(t, client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner())))
	topic := newTopic(t, c, 4)
	for p, age := range []time.Duration{2 * time.Minute, 3 * time.Minute, time.Minute} {
		if err := c.Produce(limited(t), &client.Record{Topic: topic, Partition: int32(p), Value: []byte(age.String()), Timestamp: time.Now().Add(-age)}); err != nil {
			t.Fatal(err)
		}
	}
	var read kadm.Offsets
	read.AddOffset(topic, 0, 1, -1)
	if err := c.Admin().Kadm().CommitAllOffsets(limited(t), topic, read); err != nil {
		t.Fatal(err)
	}
	for i, commits := range []client.SubscribeOption{client.CommitManually(), nil} {
		if got := readAll(t, c, topic, client.Group(topic), client.From(client.End()), commits); len(got) > 0 {
			t.Errorf("case %d read %q", i, got)
		}
	}
}

func TestEachKindOfCommitKeepsTheFirstPartitions(t *testing.T) {
	t.Parallel()
	manual := client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, kind := range []string{"automatic", "manual", "transactional"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := open(t, manual, quickGroups)
			topic := newTopic(t, c, 1)
			topics, group, from := client.Topics(topic), client.Group(topic), client.From(client.End())
			awaitCommit := func(offset int64) {
				waitUntil(t, "the commit", func() bool { return committed(t, c, topic, topic, 0) == offset })
			}
			var stop func() error
			if kind == "manual" {
				sub := subscribe(t, c, topics, group, from, client.CommitManually())
				produceValue(t, c, topic, 0, "first")
				commitFirst(limited(t), t, sub)
				stop = sub.Close
			} else {
				options := []client.RunOption{topics, group, from, client.CommitEvery(100 * time.Millisecond)}
				if kind == "transactional" {
					options = append(options, client.ExactlyOnce())
				}
				stop = start(t, c, func(context.Context, *client.Record) error { return nil }, options...)
				awaitCommit(0)
				produceValue(t, c, topic, 0, "first")
			}
			awaitCommit(1)
			backdated := &client.Record{Topic: topic, Partition: 1, Value: []byte("added"), Timestamp: time.Now().Add(-time.Hour)}
			if err := errors.Join(stop(), c.Admin().Grow(limited(t), topic, 2), open(t, manual).Produce(limited(t), backdated)); err != nil {
				t.Fatal(err)
			}
			seek := client.SeekPlan{Group: topic, Moves: []client.SeekMove{{Topic: topic, To: 1}}}
			if err := c.Admin().ApplySeek(limited(t), seek); err != nil {
				t.Fatal(err)
			}
			if got := readAll(t, c, topic, group, from); !slices.Equal(got, []string{"added"}) {
				t.Errorf("read %q", got)
			}
		})
	}
}

func commitFirst(ctx context.Context, t *testing.T, sub *client.Subscription) {
	t.Helper()
	for r, err := range sub.Records(ctx) {
		if err = errors.Join(err, sub.Commit(ctx, r)); err != nil {
			t.Fatal(err)
		}
		break
	}
}

func TestProgramKeepsItsCommitHook(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic, called := newTopic(t, c, 1), false
	sub := subscribe(t, c, client.Topics(topic), client.Group(topic), client.From(client.End()), client.CommitManually())
	produceValue(t, c, topic, 0, "first")
	commitFirst(kgo.PreCommitFnContext(limited(t), func(*kmsg.OffsetCommitRequest) error { called = true; return nil }), t, sub)
	if !called {
		t.Error("the hook was not called")
	}
}

func TestFirstPartitionsSurviveLostOffsetFetches(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic := newTopic(t, c, 1)
	member := []client.SubscribeOption{client.Topics(topic), client.Group(topic), client.From(client.End())}
	if err := errors.Join(subscribe(t, c, member...).Close(), c.Admin().Grow(limited(t), topic, 2)); err != nil {
		t.Fatal(err)
	}
	produceValue(t, open(t, client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner()))), topic, 1, "added")

	var joined atomic.Bool
	lossy := open(t, client.WithKgo(kgo.RequestRetries(1)), wire{lose: func(key kmsg.Key) (request, response bool) {
		joined.CompareAndSwap(false, key == kmsg.JoinGroup || key == kmsg.ConsumerGroupHeartbeat)
		return key == kmsg.OffsetFetch && !joined.Load(), false
	}}.option())
	plan := client.SeekPlan{Group: topic, Moves: []client.SeekMove{{Topic: topic}}}
	waitUntil(t, "a seek that fails for lack of the offsets", func() bool {
		err := lossy.Admin().ApplySeek(limited(t), plan)
		if err == nil {
			t.Fatal("the seek has overwritten metadata that it could not read")
		}
		return strings.Contains(err.Error(), "fetch the offsets")
	})
	if got := firstValues(t, subscribe(t, lossy, member...), 1); got[0] != "added" {
		t.Errorf("read %q", got)
	}
}
