package cleanup

import (
	"context"
	"iter"
	"log/slog"
	"sync/atomic"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// Policies gives retention and compaction the topics' configurations.
//
// A node's copy of the metadata may be arbitrarily stale while its partitions, which are other raft
// groups, go on. A stale segment size does no harm. But with a retention that has since been
// raised, or a cleanup.policy that has been reverted, the node would remove records that are to be
// kept. So retention and compaction first read the clock, then have the metadata group confirm that
// this node knows every acknowledged change, and only then read the policy: what they remove was
// due under a policy that was in force. Without a confirmation the records stay.
type Policies struct {
	meta Metadata
	// of takes a topic and the view that it came from: an old topic under new defaults would be a
	// policy that no operator has set.
	of     func(*metadata.View, *metadata.Topic) policies.Topic
	logger *slog.Logger

	unconfirmed atomic.Bool // the last confirmation failed, which has been logged
}

// NewPolicies returns the policies that of derives from the metadata.
func NewPolicies(meta Metadata, of func(*metadata.View, *metadata.Topic) policies.Topic, logger *slog.Logger) *Policies {
	return &Policies{meta: meta, of: of, logger: logger}
}

// compactedTopic says how a topic's logs are compacted.
type compactedTopic struct {
	kind   topicKind
	policy log.Compaction
}

// compacted yields the replicas of compacted topics that have not failed.
func (p *Policies) compacted(replicas Replicas) iter.Seq2[*replica.Replica, compactedTopic] {
	return func(yield func(*replica.Replica, compactedTopic) bool) {
		view := p.meta.View()
		for topic := range view.Topics() {
			policy := p.of(view, topic).Compaction
			if policy == nil {
				continue
			}

			for i := range topic.Partitions {
				local, runs := replicas.Get(transport.GroupID{Topic: topic.ID, Partition: int32(i)})
				if runs && local.Failed() == nil && !yield(local, compactedTopic{kindOf(topic), *policy}) {
					return
				}
			}
		}
	}
}

// confirm reports whether the view holds every change that was acknowledged before the call.
func (p *Policies) confirm(ctx context.Context) bool {
	waiting, cancel := context.WithTimeout(ctx, timing.MajorityCall)
	defer cancel()
	err := p.meta.CaughtUp(waiting)
	if logged := p.unconfirmed.Swap(err != nil); err != nil && !logged && ctx.Err() == nil {
		p.logger.Warn("retention and compaction wait until the metadata group confirms the topics' configurations", "err", err)
	}
	return err == nil
}
