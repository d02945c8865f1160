package host

import (
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/metadata"
)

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
