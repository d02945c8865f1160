package client_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/rules"
)

var quickSearch = client.SearchEvery(20 * time.Millisecond)

func declineAll(context.Context, *client.Record) error {
	return client.Permanent(errors.New("declined"))
}

// metadataOf returns what a group has committed beside its offset in partition 0.
func metadataOf(t *testing.T, c *client.Client, group, topic string) string {
	offsets, _ := c.Admin().Kadm().FetchOffsets(limited(t), group)
	return offsets[topic][0].Metadata
}

func TestCommitsNameTheDeadLetterTopic(t *testing.T) {
	t.Parallel()
	c := open(t, quickGroups)
	topic, dead := newTopic(t, c, 1), newTopic(t, c, 1)
	numbers(t, c, topic, 1)
	mark := "millrace.dead-letter=" + dead
	options := func(group string, more ...client.RunOption) []client.RunOption {
		return append(more, client.Topics(topic), client.Group(group), client.DeadLetter(dead), client.CommitEvery(100*time.Millisecond))
	}
	awaitMetadata := func(group, want string) {
		t.Helper()
		waitUntil(t, group+" commits "+want, func() bool { return metadataOf(t, c, group, topic) == want })
	}

	exact := topic + "-exact"
	start(t, c, declineAll, options(exact, client.ExactlyOnce())...)
	awaitMetadata(exact, mark)

	late := topic + "-late"
	start(t, c, declineAll, options(late, client.From(client.End()))...)
	awaitMetadata(late, "millrace.first.partitions=1;"+mark)

	if err := c.Run(limited(t), declineAll, options(topic, client.Until(client.End()))...); err != nil {
		t.Fatal(err)
	}
	awaitMetadata(topic, mark+";until")

	// The service that follows has no record to commit.
	start(t, c, declineAll, options(topic)...)
	awaitMetadata(topic, mark)
}

func TestAnIdlePartitionGetsTheMarkOfTheProgramThatRuns(t *testing.T) {
	t.Parallel()
	admin := open(t)
	topic, dead := newTopic(t, admin, 1), newTopic(t, admin, 1)
	numbers(t, admin, topic, 1)

	for name, c := range map[string]struct {
		options []client.RunOption
		want    rules.RunMark
	}{
		"changed":       {[]client.RunOption{client.DeadLetter(dead)}, rules.RunMark{DeadLetter: dead}},
		"changed-exact": {[]client.RunOption{client.DeadLetter(dead), client.ExactlyOnce()}, rules.RunMark{DeadLetter: dead}},
		"dropped":       {},
		"dropped-exact": {options: []client.RunOption{client.ExactlyOnce()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			group := topic + "-" + name
			earlier := kadm.OffsetsList{{Topic: topic, At: 1, LeaderEpoch: -1, Metadata: "millrace.dead-letter=earlier"}}.Offsets()
			waitUntil(t, "the earlier mark is committed", func() bool {
				return admin.Admin().Kadm().CommitAllOffsets(limited(t), group, earlier) == nil
			})

			var w warnings
			start(t, open(t, w.option(), quickGroups), declineAll, append(c.options, client.Topics(topic), client.Group(group))...)
			waitUntil(t, "the mark is renewed", func() bool { return rules.ParseRunMark(metadataOf(t, admin, group, topic)) == c.want })

			if offset := groupOffset(t, admin, group); offset != 1 {
				t.Errorf("the offset has moved from 1 to %d", offset)
			}
			if !w.has("--dead-letter earlier") {
				t.Error("the log does not name the earlier topic")
			}
		})
	}
}

func TestCommitsDoWithoutAMarkThatIsTooLarge(t *testing.T) {
	t.Parallel()
	const dead = "a-dead-letter-topic-whose-name-is-longer-than-the-id-of-a-member-of-the-group"
	cluster := millracetest.Start(t, millracetest.Setting("offset.metadata.max.bytes", "80"))
	cluster.CreateTopic("in", 1)
	cluster.CreateTopic(dead, 1)
	cluster.Send("in", "a")

	for group, more := range map[string][]client.RunOption{"plain": nil, "exact": {client.ExactlyOnce()}} {
		var w warnings
		c := cluster.Client(w.option(), quickGroups)
		err := c.Run(limited(t), declineAll, append(more, client.Topics("in"), client.Group(group), client.DeadLetter(dead), client.Until(client.End()))...)
		if err != nil || groupOffset(t, c, group) != 1 || !w.has("offset.metadata.max.bytes") {
			t.Errorf("group %s has committed %d: %v; log: %s", group, groupOffset(t, c, group), err, w.text.String())
		}
		if w.has("a transaction failed") { // which would end a Run that is just closing
			t.Errorf("group %s has lost a transaction to the mark: %s", group, w.text.String())
		}
	}
}

func TestRunFindsRetryTopicsThatComeAndGo(t *testing.T) {
	t.Parallel()
	var w warnings
	var tr trail
	c := open(t, w.option(), quickGroups)
	first, second, dead := newTopic(t, c, 1), newTopic(t, c, 1), newTopic(t, c, 1)
	group := first

	stop := start(t, c, func(_ context.Context, r *client.Record) error {
		tr.note("%s:%s", r.Topic, r.Value)
		return nil
	}, client.Topics(first, second), client.Group(group), client.DeadLetter(dead), quickSearch)
	sendAndAwait := func(to, source, value string) {
		t.Helper()
		if err := c.Produce(limited(t), &client.Record{Topic: to, Value: []byte(value)}); err != nil {
			t.Fatal(err)
		}
		waitUntil(t, value+" is handled", func() bool { return slices.Contains(tr.all(), source+":"+value) })
	}
	sendAndAwait(first, first, "started")

	for _, source := range []string{first, second} {
		retries := client.RetryTopic(source, group, 1)
		if err := c.Admin().Create(limited(t), client.TopicSpec{Name: retries}); err != nil {
			t.Fatal(err)
		}
		sendAndAwait(retries, source, "redriven")
	}
	if handled := tr.all(); len(handled) != 3 {
		t.Errorf("the second retry topic has repeated a record: %q", handled)
	}

	if _, err := c.Admin().Kadm().DeleteTopic(limited(t), client.RetryTopic(first, group, 1)); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the deletion is noticed", func() bool { return w.has("cannot be read now") })
	sendAndAwait(client.RetryTopic(second, group, 1), second, "later")
	if err := stop(); err != nil {
		t.Error(err)
	}
}

func TestRunGoesOnWithoutARetryTopicThatItMayNotRead(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Secure())
	for _, topic := range []string{"in", "dead", "in.a.retry.1", "in.b.retry.1"} {
		cluster.CreateTopic(topic, 1)
	}
	user := cluster.CreateUser("service", millracetest.Consumes("in", "a", "b"), millracetest.Produces("dead"), millracetest.Consumes("in.b.retry.1"))

	for group, lacking := range map[string]string{"a": "--topic in.a.retry.1", "b": "--group b.retry"} {
		var w warnings
		var tr trail
		stop := start(t, cluster.Client(user.Login(), w.option(), quickGroups), func(ctx context.Context, r *client.Record) error {
			tr.note("%s", r.Value)
			if string(r.Value) == "bad for "+group {
				return declineAll(ctx, r)
			}
			return nil
		}, client.Topics("in"), client.Group(group), client.DeadLetter("dead"), quickSearch)
		sendAndAwait := func(value string) {
			cluster.Send("in", value)
			waitUntil(t, value+" is handled", func() bool { return slices.Contains(tr.all(), value) })
		}

		// Group a has the least rights, and cannot see whether there is a retry topic.
		sendAndAwait("good for " + group)
		if group == "a" && w.has("retry topics") {
			t.Error("a warning comes before the first dead letter")
		}

		sendAndAwait("bad for " + group)
		waitUntil(t, "the warning names "+lacking, func() bool { return w.has("may not use its retry topics") && w.has(lacking) })
		sendAndAwait("later for " + group)
		if err := stop(); err != nil {
			t.Errorf("group %s: %v", group, err)
		}
	}
}

func TestARedrivenRecordWaitsForItsKey(t *testing.T) {
	t.Parallel()
	c := open(t, quickGroups)
	topic, dead := newTopic(t, c, 1), newTopic(t, c, 1)
	retries := client.RetryTopic(topic, topic, 1)
	if err := c.Admin().Create(limited(t), client.TopicSpec{Name: retries, Partitions: 1}); err != nil {
		t.Fatal(err)
	}

	var tr trail
	release := make(chan struct{})
	start(t, c, func(ctx context.Context, r *client.Record) error {
		tr.note("%s", r.Value)
		if string(r.Value) == "slow" {
			select {
			case <-release:
			case <-ctx.Done():
			}
			tr.note("done")
		}
		return nil
	}, client.Topics(topic), client.Group(topic), client.DeadLetter(dead), client.ByKey(4))
	send := func(to, key, value string) {
		if err := c.Produce(limited(t), &client.Record{Topic: to, Key: []byte(key), Value: []byte(value)}); err != nil {
			t.Fatal(err)
		}
	}
	await := func(value string) {
		waitUntil(t, value+" is handled", func() bool { return slices.Contains(tr.all(), value) })
	}

	send(topic, "a", "slow")
	await("slow")
	send(retries, "a", "same")
	send(retries, "b", "other")
	await("other")

	close(release)
	await("same")
	tr.want(t, "slow other done same")
}

func TestAFirstRedriveWaitsForTheCallsUnderWay(t *testing.T) {
	t.Parallel()
	c := open(t, quickGroups)
	topic, dead := newTopic(t, c, 1), newTopic(t, c, 1)

	var tr trail
	release := make(chan struct{})
	start(t, c, func(ctx context.Context, r *client.Record) error {
		tr.note("%s", r.Value)
		if string(r.Value) == "slow" {
			select {
			case <-release:
			case <-ctx.Done():
			}
			tr.note("done")
		}
		return nil
	}, client.Topics(topic), client.Group(topic), client.DeadLetter(dead), quickSearch)
	send := func(to, value string) {
		if err := c.Produce(limited(t), &client.Record{Topic: to, Value: []byte(value)}); err != nil {
			t.Fatal(err)
		}
	}
	await := func(value string) {
		waitUntil(t, value+" is handled", func() bool { return slices.Contains(tr.all(), value) })
	}

	send(topic, "slow")
	await("slow")
	retries := client.RetryTopic(topic, topic, 1)
	if err := c.Admin().Create(limited(t), client.TopicSpec{Name: retries, Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	send(retries, "redriven")

	time.Sleep(500 * time.Millisecond) // in which a Run that did not wait would call the handler
	close(release)
	await("redriven")
	tr.want(t, "slow done redriven")
}
