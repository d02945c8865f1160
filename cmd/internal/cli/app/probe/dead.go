package probe

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/resources"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// concurrentCounts bounds the queues whose dead letters are read at once.
const concurrentCounts = 8

// queuesPerRequest bounds the size of a response with configurations.
const queuesPerRequest = 500

// DeadCounts has the result of [rules.Loss.StillDead] for each queue, by name.
type DeadCounts map[string]rules.LetterCount

// StillDead counts the records that are dead now, in those of the groups that are queues.
func StillDead(ctx context.Context, a *app.App, c *client.Client, groups []client.GroupLag) DeadCounts {
	// A dead-letter topic without a leader must not hold up the other figures for long.
	ctx, cancel := context.WithTimeout(ctx, a.Timeout/4)
	defer cancel()

	losses := map[string]*rules.Loss{}
	for _, g := range groups {
		if g.IsQueue() {
			losses[g.Name] = &rules.Loss{Dead: g.Queue.Dead, GivenUp: g.Queue.GivenUp}
		}
	}

	letterTopics := letterTopicsOf(ctx, c, slices.Sorted(maps.Keys(losses)))
	hidden := hiddenTopics(ctx, c, slices.Collect(maps.Values(letterTopics))...)
	maps.DeleteFunc(letterTopics, func(_, topic string) bool { return hidden[topic] })
	empty := emptyTopics(ctx, c, slices.Collect(maps.Values(letterTopics)), a.Timeout/8)

	var counting errgroup.Group
	counting.SetLimit(concurrentCounts)
	for queue, topic := range letterTopics {
		loss := losses[queue]
		if empty[topic] {
			loss.Letters = []rules.LetterCount{{Topic: topic}}
			loss.LettersKnown = true
			continue
		}

		counting.Go(func() error {
			loss.Letters, loss.LettersKnown = countLetters(ctx, a, c, rules.FailedQueue(queue, topic))
			return nil
		})
	}
	_ = counting.Wait() // a failure leaves LettersKnown false

	counts := DeadCounts{}
	for name, loss := range losses {
		counts[name] = loss.StillDead()
	}
	return counts
}

// LetterTopics returns the dead-letter topics by group, as far as the caller may see them. They need not exist.
func LetterTopics(ctx context.Context, c *client.Client, groups []client.GroupLag) map[string][]string {
	topics := map[string][]string{}
	var queues []string
	for _, g := range groups {
		if g.IsQueue() {
			queues = append(queues, g.Name)
		} else {
			topics[g.Name] = g.DeadLetters
		}
	}

	for queue, topic := range letterTopicsOf(ctx, c, queues) {
		if topic != "" {
			topics[queue] = []string{topic}
		}
	}
	return topics
}

// letterTopicsOf returns the dead-letter topic of each queue, or "" if it has none. It leaves out a
// queue whose configuration cannot be read.
func letterTopicsOf(ctx context.Context, c *client.Client, queues []string) map[string]string {
	topics := map[string]string{}
	for names := range slices.Chunk(queues, queuesPerRequest) {
		described, err := resources.Configs(ops.Optional(ctx), c.Kgo(), kmsg.ConfigResourceTypeGroupConfig, names, resources.AllKeys)
		if err != nil {
			continue
		}

		for _, queue := range described {
			if queue.ErrorCode == 0 {
				topics[queue.ResourceName] = letterTopicIn(queue.Configs)
			}
		}
	}
	return topics
}

func letterTopicIn(configs []kmsg.DescribeConfigsResponseResourceConfig) string {
	for _, config := range configs {
		if config.Name == protocol.LetterTopicKey && config.Value != nil {
			return *config.Value
		}
	}
	return ""
}

// emptyTopics finds the topics that have no records or do not exist, by requests for all of them at
// once. It leaves out what it cannot find out within the timeout.
func emptyTopics(ctx context.Context, c *client.Client, topics []string, timeout time.Duration) map[string]bool {
	topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	topics = slices.DeleteFunc(topics, func(topic string) bool { return topic == "" })

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	starts := ops.OffsetsOfTopics(ctx, c.Kgo(), ops.LogStart, topics...)
	ends := ops.OffsetsOfTopics(ctx, c.Kgo(), ops.HighWatermark, topics...)

	empty := map[string]bool{}
	for _, topic := range topics {
		empty[topic] = isEmpty(starts[topic], ends[topic])
	}
	return empty
}

// isEmpty reports whether the offsets of a topic's partitions prove that it has no records.
func isEmpty(starts, ends ops.TopicOffsets) bool {
	if ends.Found == nil && errors.Is(ends.Err, kerr.UnknownTopicOrPartition) {
		return true
	}

	for partition, end := range ends.Found {
		if starts.Of(partition) < end {
			return false
		}
	}
	return ends.Err == nil && len(ends.Found) > 0
}
