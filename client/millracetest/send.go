package millracetest

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/client"
)

// CreateTopic creates a topic with three replicas, or one on each broker of a smaller cluster.
// Each of configs is "key=value", such as "cleanup.policy=compact". For anything else there is
// [client.Admin.Create].
func (c *Cluster) CreateTopic(name string, partitions int, configs ...string) {
	c.t.Helper()
	spec := client.TopicSpec{Name: name, Partitions: partitions, Configs: map[string]string{}}
	for _, config := range configs {
		key, value, ok := strings.Cut(config, "=")
		if _, twice := spec.Configs[key]; twice {
			c.t.Fatalf("millracetest: create topic %q: %s is given twice", name, key)
		}
		if !ok {
			c.t.Fatalf("millracetest: create topic %q: %q is not key=value", name, config)
		}
		spec.Configs[key] = value
	}
	ctx, cl, done := c.connect()
	defer done()
	err := cl.Admin().Create(ctx, spec)
	for unanswered(err) && pause(ctx) {
		if _, _, again := cl.Admin().Ensure(ctx, spec); ctx.Err() == nil { // the last try may have worked
			err = again
		}
	}
	if err != nil {
		c.t.Fatalf("millracetest: %v%s", err, c.faults())
	}
}

// unanswered is any error but a broker's definite refusal. An election of the controller passes.
func unanswered(err error) bool {
	return err != nil && (client.Retryable(err) || !errors.As(err, new(*client.KafkaError)))
}

// Send produces a record without a key for each value, and returns when all are acknowledged.
func (c *Cluster) Send(topic string, values ...string) {
	c.t.Helper()
	records := make([]*client.Record, len(values))
	for i, value := range values {
		records[i] = &client.Record{Topic: topic, Value: []byte(value)}
	}
	c.SendRecords(records...)
}

// SendRecords produces records, and returns when all are acknowledged and have their Partition and
// Offset.
func (c *Cluster) SendRecords(records ...*client.Record) {
	c.t.Helper()
	ctx, cl, done := c.connect()
	defer done()
	if err := cl.Produce(ctx, records...); err != nil {
		c.t.Fatalf("millracetest: %v%s", err, c.faults())
	}
}

// SendValues is [Cluster.Send] with the codec and the key function of a typed topic, whose client
// it does not need.
func SendValues[T any](c *Cluster, topic *client.TypedTopic[T], values ...T) {
	c.t.Helper()
	c.SendRecords(encode(c, topic, values)...)
}

func encode[T any](c *Cluster, topic *client.TypedTopic[T], values []T) []*client.Record {
	c.t.Helper()
	records := make([]*client.Record, len(values))
	for i, value := range values {
		var err error
		records[i], err = topic.Record(value)
		c.check(err)
	}
	return records
}
