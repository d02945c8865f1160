package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules/margin"
)

// minInSyncs has the min.insync.replicas of topics, by name. A majority suffices for one that is missing.
type minInSyncs map[string]int

// learn asks for the topics of sorted partitions, unless it has them or the key cannot matter for them.
func (m minInSyncs) learn(ctx context.Context, send sendFunc, partitions []Partition) error {
	query := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeTopic, Keys: []string{protocol.MinInSyncKey}}
	for _, p := range partitions {
		// Internal topics ignore the key, and the majority of one or two replicas is all of them.
		_, known := m[p.Topic]
		if !known && !p.Internal && len(p.Replicas) >= usualReplicas {
			query.Names = append(query.Names, p.Topic)
		}
	}
	query.Names = slices.Compact(query.Names)
	if len(query.Names) == 0 {
		return nil
	}

	described, err := query.Ask(ops.Optional(ctx), send)
	if err != nil {
		return failed("describe topics", err)
	}
	for _, topic := range described {
		if err := m.add(topic); err != nil {
			return err
		}
	}
	return nil
}

func (m minInSyncs) add(topic kmsg.DescribeConfigsResponseResource) error {
	switch topic.ErrorCode {
	case 0:
	case kerr.UnknownTopicOrPartition.Code:
		// It was deleted meanwhile.
	case kerr.TopicAuthorizationFailed.Code:
		// Whoever may drain a broker is told the key, except by a broker of an earlier release.
	default:
		return rejected(fmt.Sprintf("describe topic %q", topic.ResourceName), topic.ResourceName, topic.ErrorCode, topic.ErrorMessage)
	}

	for _, config := range topic.Configs {
		if config.Name == protocol.MinInSyncKey && config.Value != nil {
			m[topic.ResourceName], _ = strconv.Atoi(*config.Value) // the brokers accept only numbers
		}
	}
	return nil
}

// CheckShrinks returns the error with which the brokers would reject moves that leave a partition fewer
// replicas than its topic's own min.insync.replicas. pending has the values that the caller sets before
// the moves, by topic, with 0 for a key that it deletes.
func (s *Service) CheckShrinks(ctx context.Context, moves []Move, pending map[string]int) error {
	shrinks := slices.DeleteFunc(slices.Clone(moves), func(m Move) bool { return len(m.To) >= len(m.From) })
	if len(shrinks) == 0 {
		return nil
	}

	topics := topicsOf(shrinks)
	own, err := ownMinInSyncs(ctx, s.routed(), topics)
	if err != nil {
		return err
	}
	maps.Copy(own, pending)

	partitions, err := listPartitions(ctx, s.routed(), topics)
	if err != nil {
		return err
	}
	for _, p := range partitions {
		if p.Internal {
			delete(own, p.Topic) // internal topics ignore the key
		}
	}

	for _, m := range shrinks {
		if err := margin.CheckShrink(m.Topic, own[m.Topic], len(m.From), len(m.To)); err != nil {
			return rejected("move "+m.Topic, m.Topic, kerr.InvalidReplicationFactor.Code, new(err.Error()))
		}
	}
	return nil
}

// ownMinInSyncs returns the min.insync.replicas of those of some topics that do not inherit it.
func ownMinInSyncs(ctx context.Context, send sendFunc, topics []string) (minInSyncs, error) {
	query := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeTopic, Names: topics, Keys: []string{protocol.MinInSyncKey}}
	described, err := query.Ask(ops.Optional(ctx), send)
	if err != nil {
		return nil, failed("describe topics", err)
	}

	own := minInSyncs{}
	for _, topic := range described {
		topic.Configs = slices.DeleteFunc(topic.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
			return c.Source != kmsg.ConfigSourceDynamicTopicConfig
		})
		if err := own.add(topic); err != nil {
			return nil, err
		}
	}
	return own, nil
}
