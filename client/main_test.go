package client_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// addresses are those of the broker that all tests and examples of this package
// share; each uses topics and groups of its own.
var addresses []string

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "8") // the tests mostly wait; the command line overrides this
	os.Exit(testbroker.Main(m, func(b *server.Broker) { addresses = []string{b.KafkaAddr()} }, map[string]string{
		"group.initial.rebalance.delay.ms": "0", "group.consumer.min.heartbeat.interval.ms": "100", "transaction.state.log.num.partitions": "2",
		"group.share.min.record.lock.duration.ms": "1s",
	}))
}

// limited is a context that no test outlives by much.
func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// open opens a client that is closed with the test.
func open(t *testing.T, options ...client.Option) *client.Client {
	t.Helper()
	c, err := client.Open(limited(t), addresses, options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// newTopic makes a topic named like the test.
func newTopic(t *testing.T, c *client.Client, partitions int) string {
	t.Helper()
	name := topicName(t)
	if err := c.Admin().Create(limited(t), client.TopicSpec{Name: name, Partitions: partitions}); err != nil {
		t.Fatal(err)
	}
	return name
}

// topicCount makes names differ when a test runs several times.
var topicCount atomic.Int64

func topicName(t *testing.T) string {
	name := fmt.Appendf(nil, "%s-%d", t.Name(), topicCount.Add(1))
	for i, b := range name {
		if b == '/' || b == '_' {
			name[i] = '.'
		}
	}
	return string(name)
}

// numbers produces the values 0 to n-1 to partition 0 of a topic with one.
func numbers(t *testing.T, c *client.Client, topic string, n int) {
	t.Helper()
	records := make([]*client.Record, n)
	for i := range records {
		records[i] = &client.Record{Topic: topic, Value: fmt.Append(nil, i)}
	}
	if err := c.Produce(limited(t), records...); err != nil {
		t.Fatal(err)
	}
}

// values reads a subscription to its end.
func values(t *testing.T, sub *client.Subscription) []string {
	t.Helper()
	got := []string{}
	for r, err := range sub.Records(limited(t)) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(r.Value))
	}
	if err := sub.Close(); err != nil {
		t.Fatal(err)
	}
	return got
}

func subscribe(t *testing.T, c *client.Client, options ...client.SubscribeOption) *client.Subscription {
	t.Helper()
	sub, err := c.Subscribe(limited(t), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sub.Close() })
	return sub
}
