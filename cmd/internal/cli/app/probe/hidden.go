package probe

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/resources"
)

// The requests that franz-go makes up by itself, as for offsets, cannot be marked with [ops.Optional].
// A command that can do without them asks one of these questions first.

// hiddenTopics returns those of some topics that the client may not describe, as far as a broker tells.
func hiddenTopics(ctx context.Context, c *client.Client, topics ...string) map[string]bool {
	topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	topics = slices.DeleteFunc(topics, func(topic string) bool { return topic == "" })
	if len(topics) == 0 {
		return nil
	}

	hidden := map[string]bool{}
	described, _ := resources.Topics(ops.Optional(ctx), c.Kgo(), topics, false)
	for _, t := range described {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code && t.Topic != nil {
			hidden[*t.Topic] = true
		}
	}
	return hidden
}

// IsHiddenTopic reports whether a broker says that the client may not describe a topic.
func IsHiddenTopic(ctx context.Context, c *client.Client, topic string) bool {
	return hiddenTopics(ctx, c, topic)[topic]
}

// isHiddenGroup reports whether a broker says that the client may not describe a group.
func isHiddenGroup(ctx context.Context, c *client.Client, group string) bool {
	cluster, err := ops.MetadataQuery{}.AskCached(ctx, c.Kgo())
	if err != nil {
		return false
	}

	// franz-go would drop the mark on its way to the coordinator. The controller is a broker that is up.
	described, err := resources.Group(ops.Optional(ctx), c.Kgo().Broker(int(cluster.ControllerID)), group)
	return err == nil && described.ErrorCode == kerr.GroupAuthorizationFailed.Code
}
