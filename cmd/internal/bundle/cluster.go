package bundle

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/resources"
)

// Ask runs a function with a client of the cluster.
type Ask func(context.Context, func(context.Context, *client.Client) error) error

// asking is an item whose value a client finds. A part of it is kept even if find fails.
func asking[T any](name string, ask Ask, find func(context.Context, *client.Client) (map[string]T, error)) Item {
	return Item{name, func(ctx context.Context) (content []byte, err error) {
		err = ask(ctx, func(ctx context.Context, c *client.Client) error {
			found, err := find(ctx, c)
			if err == nil || len(found) > 0 {
				content = Encode(found)
			}
			return err
		})
		return content, err
	}}
}

type setting struct {
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

type config = kmsg.DescribeConfigsResponseResourceConfig

// settings are those of a resource by their keys, without secrets.
func settings(configs []config, wanted func(config) bool) map[string]setting {
	all := map[string]setting{}
	for _, c := range configs {
		switch {
		case !wanted(c):
			continue
		case c.Value == nil:
		case c.IsSensitive || IsSecret(c.Name):
			c.Value = new(Redacted)
		default:
			c.Value = new(string(Redact([]byte(*c.Value))))
		}
		all[c.Name] = setting{c.Value, c.Source.String()}
	}
	return all
}

// BrokerSettings are all settings of a broker.
func BrokerSettings(name string, ask Ask, node int32) Item {
	return asking(name, ask, func(ctx context.Context, c *client.Client) (map[string]setting, error) {
		described, err := resources.Configs(ctx, c.Kgo(), kmsg.ConfigResourceTypeBroker, []string{fmt.Sprint(node)}, resources.AllKeys)
		if err != nil {
			return nil, err
		}
		return settings(described[0].Configs, func(config) bool { return true }), kerr.ErrorForCode(described[0].ErrorCode)
	})
}

// TopicSettings are those that were set on each topic. The others follow from the brokers'.
func TopicSettings(name string, ask Ask) Item {
	// A response has every key of every topic, a few kilobytes for each.
	const topicsPerRequest = 500
	return asking(name, ask, func(ctx context.Context, c *client.Client) (map[string]map[string]setting, error) {
		topics, err := ops.MetadataQuery{AllTopics: true}.AskCached(ctx, c.Kgo())
		if err != nil {
			return nil, err
		}

		isSetOnTopic := func(c config) bool { return c.Source == kmsg.ConfigSourceDynamicTopicConfig }
		all := map[string]map[string]setting{}
		for names := range slices.Chunk(slices.Sorted(maps.Keys(ops.TopicsByName(topics))), topicsPerRequest) {
			described, failed := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeTopic, Names: names}.Ask(ctx, c.Kgo())
			err = cmp.Or(err, failed)

			for _, t := range described {
				err = cmp.Or(err, kerr.ErrorForCode(t.ErrorCode))
				if t.ErrorCode == 0 {
					all[t.ResourceName] = settings(t.Configs, isSetOnTopic)
				}
			}
		}
		return all, err
	})
}

type position struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Member    string `json:"member"`
	Committed int64  `json:"committed"`
	Start     int64  `json:"start"`
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"`
}

// GroupOffsets is where each group stands in each partition. It leaves out the metadata of commits,
// which applications fill.
func GroupOffsets(name string, ask Ask) Item {
	return asking(name, ask, func(ctx context.Context, c *client.Client) (map[string][]position, error) {
		groups, err := c.Admin().LagInRecords(ctx)
		all := map[string][]position{}
		for _, g := range groups {
			positions := []position{}
			for _, p := range g.Partitions {
				positions = append(positions, position{p.Topic, p.Partition, p.Member, p.Committed, p.Start, p.End, p.Records})
			}
			all[g.Name], err = positions, cmp.Or(err, g.Err)
		}
		return all, err
	})
}
