package millracetest

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/client"
)

// Read waits until a topic has at least n records, and returns all that it has, sorted by partition
// and offset. It reads from the start and in no group, and only what is committed: like all
// expectations, it ends at a transaction that is open.
func (c *Cluster) Read(topic string, n int) []*client.Record {
	c.t.Helper()
	got, err := c.read(topic, n, func(*client.Record) bool { return true })
	if err != nil {
		c.t.Fatalf("millracetest: topic %q: want at least %s: %v\n%s", topic, countRecords(n), err, listRecords(got, nil))
	}
	return got
}

// Expect waits until a topic has these values, and fails the test if it has any others; without
// values it checks that the topic is empty now. Within each partition the records must be in the
// order given. It returns them as [Cluster.Read] does, for a look at keys and headers.
func (c *Cluster) Expect(topic string, values ...string) []*client.Record {
	c.t.Helper()
	want := make([][]byte, len(values))
	for i, value := range values {
		want[i] = []byte(value)
	}
	return c.expect(topic, want, func(r *client.Record, i int) bool { return string(r.Value) == values[i] })
}

// ReadValues is [Cluster.Read] for a typed topic. A record that cannot be decoded fails the test.
func ReadValues[T any](c *Cluster, topic *client.TypedTopic[T], n int) []*client.Message[T] {
	c.t.Helper()
	return decode(c, topic, c.Read(topic.Name(), n))
}

// ExpectValues is [Cluster.Expect] for a typed topic. It compares decoded values with
// [reflect.DeepEqual]. The wanted ones go through the codec first, so that what it does not keep,
// such as a time's monotonic clock, makes no difference.
func ExpectValues[T any](c *Cluster, topic *client.TypedTopic[T], values ...T) []*client.Message[T] {
	c.t.Helper()
	encoded := encode(c, topic, values)
	decoded, want := decode(c, topic, encoded), make([][]byte, len(values))
	for i, r := range encoded {
		want[i] = r.Value
	}
	var last *client.Message[T] // one record is held against many values in a row
	return decode(c, topic, c.expect(topic.Name(), want, func(r *client.Record, i int) bool {
		if last == nil || last.Record != r {
			m, err := topic.Decode(r)
			if err != nil {
				return false
			}
			last = m
		}
		return reflect.DeepEqual(last.Value, decoded[i].Value)
	}))
}

func decode[T any](c *Cluster, topic *client.TypedTopic[T], records []*client.Record) []*client.Message[T] {
	c.t.Helper()
	messages := make([]*client.Message[T], len(records))
	for i, r := range records {
		var err error
		if messages[i], err = topic.Decode(r); err != nil {
			c.t.Fatalf("millracetest: %v; the value is %s", err, showBytes(r.Value))
		}
	}
	return messages
}

// expect compares a topic with the wanted values; is says whether a record has the one at an index.
// A record that is not wanted fails the test at once.
func (c *Cluster) expect(topic string, want [][]byte, is func(*client.Record, int) bool) []*client.Record {
	c.t.Helper()
	found, notes := make([]bool, len(want)), map[*client.Record]string{}
	got, err := c.read(topic, len(want), func(r *client.Record) bool {
		for i := range want {
			if !found[i] && is(r, i) {
				found[i] = true
				return true
			}
		}
		notes[r] = "not wanted"
		return false
	})
	problem := ""
	switch {
	case len(notes) > 0:
		problem = "it has " + countRecords(len(notes)) + " not wanted"
	case err != nil:
		problem = err.Error()
	default:
		r := firstOutOfOrder(got, len(want), is)
		if r == nil {
			return got
		}
		problem, notes[r] = "the order differs", "out of order"
	}
	c.t.Fatalf("millracetest: topic %q: %s\n%s\n%s", topic, problem, listValues(want, found), listRecords(got, notes))
	return nil
}

// firstOutOfOrder returns a record with which its partition is no subsequence of the wanted values.
func firstOutOfOrder(got []*client.Record, wanted int, is func(*client.Record, int) bool) *client.Record {
	next := map[int32]int{}
	for _, r := range got {
		i := next[r.Partition]
		for i < wanted && !is(r, i) {
			i++
		}
		if i == wanted {
			return r
		}
		next[r.Partition] = i + 1
	}
	return nil
}

// read returns the records of a topic once it has n, or has one that accept refuses. accept sees
// each record once. With an error come the records that were read.
func (c *Cluster) read(topic string, n int, accept func(*client.Record) bool) (got []*client.Record, err error) {
	c.t.Helper()
	ctx, cl, done := c.connect()
	defer done()
	next, refused := map[int32]int64{}, false
	take := func(r *client.Record) {
		if r.Offset >= next[r.Partition] {
			next[r.Partition] = r.Offset + 1
			got, refused = append(got, r), !accept(r) || refused
		}
	}
	if n > 0 {
		err = follow(ctx, cl, topic, nil, func(r *client.Record) bool { take(r); return len(got) < n && !refused })
	}
	if err == nil { // there may be more than were waited for
		c.awaitMarkers(ctx, cl)
		err = follow(ctx, cl, topic, client.Until(client.End()), func(r *client.Record) bool { take(r); return true })
	}
	slices.SortStableFunc(got, func(a, b *client.Record) int { return cmp.Compare(a.Partition, b.Partition) })
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("timed out after %s%s", c.timeout, c.faults())
	}
	return got, err
}

// awaitMarkers waits until the transactions that are committed by now can be read: a coordinator
// responds to a commit before it writes the markers. With a fault, asking might take for ever.
func (c *Cluster) awaitMarkers(ctx context.Context, cl *client.Client) {
	if c.faults() != "" {
		return
	}
	committing := func() []string {
		listed, _ := cl.Admin().Kadm().ListTransactions(ctx, nil, []string{"PrepareCommit"})
		return listed.TransactionalIDs()
	}
	for waiting := committing(); len(waiting) > 0 && pause(ctx); {
		still := committing()
		waiting = slices.DeleteFunc(waiting, func(id string) bool { return !slices.Contains(still, id) })
	}
}

// follow reads a topic from its start for as long as more says so, or up to until if it is not nil.
func follow(ctx context.Context, cl *client.Client, topic string, until client.SubscribeOption, more func(*client.Record) bool) error {
	sub, err := cl.Subscribe(ctx, client.Topics(topic), until)
	if err != nil {
		return err
	}
	defer sub.Close()
	for r, err := range sub.Records(ctx) {
		if err != nil || !more(r) {
			return err
		}
	}
	return ctx.Err()
}

// ExpectCommitted waits until a consumer group has committed all records that a topic has now. A
// consumer commits every 5 s unless it has [client.CommitEvery], and when it ends.
func (c *Cluster) ExpectCommitted(group, topic string) {
	c.t.Helper()
	last := map[int32]int64{}
	for _, r := range c.Read(topic, 0) {
		last[r.Partition] = r.Offset
	}
	ctx, cl, done := c.connect()
	defer done()
	problem := ""
	for {
		committed, err := cl.Admin().Kadm().FetchOffsets(ctx, group)
		var behind []string
		for partition, offset := range last {
			if o, ok := committed.Lookup(topic, partition); !ok || o.At < 0 {
				behind = append(behind, fmt.Sprintf("partition %d: want offset %d, got no commit", partition, offset+1))
			} else if o.At <= offset {
				behind = append(behind, fmt.Sprintf("partition %d: want offset %d, got %d", partition, offset+1, o.At))
			}
		}
		switch slices.Sort(behind); {
		case len(behind) == 0:
			return
		case err == nil:
			problem = strings.Join(behind, "\n  ")
		case problem == "":
			problem = client.Typed(err).Error()
		}
		if !pause(ctx) {
			c.t.Fatalf("millracetest: group %q has not committed topic %q after %s%s\n  %s", group, topic, c.timeout, c.faults(), problem)
		}
	}
}
