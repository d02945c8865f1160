package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// KeepReplicas makes the topics keep their numbers of replicas, as if they had been created with those.
// A topic that was created without a number otherwise gains replicas when the cluster grows. Moves
// that have begun go on.
func (s *Service) KeepReplicas(ctx context.Context, topics ...string) error {
	listing, err := s.listTopics(ctx)
	if err != nil {
		return failed("describe topics", err)
	}

	for _, t := range listing.Topics {
		if !tags.Has(&t.UnknownTags, tags.DefaultReplicas) || !slices.Contains(topics, *t.Topic) {
			continue
		}

		// Any partition stands for its topic.
		var first kmsg.AlterPartitionAssignmentsRequestTopicPartition
		first.UnknownTags.Set(tags.KeepReplicas, nil)
		if err := s.alterAssignment(ctx, fmt.Sprintf("keep the replicas of topic %q", *t.Topic), *t.Topic, first); err != nil {
			return err
		}
	}
	return nil
}

// listTopics asks for all topics, and for which of them grow with the cluster.
func (s *Service) listTopics(ctx context.Context) (*kmsg.MetadataResponse, error) {
	return ops.MetadataQuery{AllTopics: true, Tags: []uint32{tags.DefaultReplicas}}.Ask(ctx, s.routed())
}
