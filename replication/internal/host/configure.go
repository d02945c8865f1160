package host

import (
	"context"
	"time"

	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/metadata"
)

// A node's copy of the metadata may be old by any time, while its partitions, which are other Raft
// groups, go on. For the size of segments that does no harm. But by a retention that was raised
// since, or a cleanup.policy that was taken back, it would remove records that are to be kept. So
// retention and compaction read the clock first, then have the metadata group confirm that this
// node knows every acknowledged change, and only then read the policy: what they remove was due
// under a policy that was in force. Without a confirmation records stay.

// policyWait bounds the wait for that confirmation.
const policyWait = 2 * time.Second

// confirmPolicies reports whether the view holds every change that was acknowledged before the call.
func (h *Host) confirmPolicies() bool {
	ctx, cancel := context.WithTimeout(h.context, policyWait)
	defer cancel()
	err := h.meta.CaughtUp(ctx)
	if told := h.unsure.Swap(err != nil); err != nil && !told && h.context.Err() == nil {
		h.logger.Warn("retention and compaction wait until the metadata group confirms the topics' configurations", "err", err)
	}
	return err == nil
}

// policy is that of a topic. Who removes records takes the topic from the same view: an old topic
// under new defaults is a policy that nobody has asked for.
func (h *Host) policy(view *metadata.View, topic *metadata.Topic) replica.Policy {
	if h.config.Policy == nil {
		return replica.Policy{SegmentBytes: segmentBytes(topic)}
	}
	return h.config.Policy(view, topic)
}

// configureLogs brings the topics' configuration to the running logs. It belongs to
// the reconciler's goroutine.
func (h *Host) configureLogs(view *metadata.View, topics []*metadata.Topic) {
	policies := map[*metadata.Topic]replica.Policy{}
	for p, topic := range h.runningOf(topics) {
		if _, known := policies[topic]; !known {
			policies[topic] = h.policy(view, topic)
		}
		p.SetPolicy(policies[topic])
	}
}
