//go:build linux

package probe

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
)

// ClientCommand runs a client with its default settings:
//
//	millrace costs-client NAME -b ADDRESS -topic TOPIC [-values FILE] -n RECORDS
const ClientCommand = "costs-client"

// job is what a client is to do.
type job struct {
	broker, topic string
	records       int
	// values are sent in turn.
	values [][]byte
}

var clients = map[string]func(job, context.Context) error{
	"franz-go-produce": job.produce,
	"franz-go-fetch":   job.fetch,
	"send-async":       job.sendAsync,
	"send":             job.send,
	"run":              job.run,
}

// runClient returns the exit code.
func runClient(args []string) int {
	j, err := parseJob(args[1:])
	if err == nil {
		err = clients[args[0]](j, context.Background())
	}

	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func parseJob(args []string) (j job, _ error) {
	flags := flag.NewFlagSet(ClientCommand, flag.ContinueOnError)
	flags.StringVar(&j.broker, "b", "", "the address of a broker")
	flags.StringVar(&j.topic, "topic", "", "the topic")
	flags.IntVar(&j.records, "n", 0, "how many records to send or to read")
	flags.Func("values", "a file with a value on each line", func(path string) error {
		lines, err := os.ReadFile(path)
		j.values = bytes.Split(bytes.TrimSuffix(lines, []byte("\n")), []byte("\n"))
		return err
	})

	err := flags.Parse(args)
	return j, err
}

func (j job) value(i int) []byte { return j.values[i%len(j.values)] }

// produce compresses as the SDK does, so that the two can be compared.
func (j job) produce(ctx context.Context) error {
	producer, err := kgo.NewClient(kgo.SeedBrokers(j.broker), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	if err != nil {
		return err
	}
	defer producer.Close()

	results := kgo.AbortingFirstErrPromise(producer)
	for i := range j.records {
		producer.Produce(ctx, &kgo.Record{Topic: j.topic, Value: j.value(i)}, results.Promise())
	}
	return cmp.Or(producer.Flush(ctx), results.Err())
}

func (j job) fetch(ctx context.Context) error {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(j.broker), kgo.ConsumeTopics(j.topic))
	if err != nil {
		return err
	}
	defer consumer.Close()

	for seen := 0; seen < j.records; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		seen += fetches.NumRecords()
	}
	return nil
}

// withTopic gives use a client of the SDK, and closes that afterwards.
func (j job) withTopic(ctx context.Context, use func(*client.Client, *client.TypedTopic[[]byte]) error) error {
	c, err := client.Open(ctx, []string{j.broker})
	if err != nil {
		return err
	}

	err = use(c, client.NewTopic(c, j.topic, client.Bytes(), nil))
	return cmp.Or(err, c.Close())
}

func (j job) sendAsync(ctx context.Context) error {
	return j.withTopic(ctx, func(c *client.Client, topic *client.TypedTopic[[]byte]) error {
		for i := range j.records {
			topic.SendAsync(ctx, j.value(i), nil)
		}
		return c.Flush(ctx)
	})
}

func (j job) send(ctx context.Context) error {
	return j.withTopic(ctx, func(_ *client.Client, topic *client.TypedTopic[[]byte]) error {
		for i := range j.records {
			if _, err := topic.Send(ctx, j.value(i)); err != nil {
				return err
			}
		}
		return nil
	})
}

// run handles the records in a new group.
func (j job) run(ctx context.Context) error {
	return j.withTopic(ctx, func(c *client.Client, topic *client.TypedTopic[[]byte]) error {
		running, stop := context.WithCancel(ctx)
		defer stop()

		var seen atomic.Int64
		count := topic.Handler(func(context.Context, *client.Message[[]byte]) error {
			if seen.Add(1) == int64(j.records) {
				stop()
			}
			return nil
		})
		return c.Run(running, count, client.Topics(j.topic), client.Group(fmt.Sprint("group-", os.Getpid())))
	})
}
