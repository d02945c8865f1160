package host

import (
	"strconv"

	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/metadata"
)

// policy returns the policy of a topic. A caller that removes records must take the topic from the
// same view: an old topic under new defaults gives a policy that was never configured.
func (h *Host) policy(view *metadata.View, topic *metadata.Topic) replica.Policy {
	if h.config.Policy == nil {
		return replica.Policy{SegmentBytes: segmentBytes(topic)}
	}
	return h.config.Policy(view, topic)
}

// segmentBytes returns the topic's segment.bytes, or Kafka's default if it is not set.
func segmentBytes(topic *metadata.Topic) int64 {
	n, err := strconv.ParseInt(topic.Configs["segment.bytes"], 10, 64)
	if err != nil || n <= 0 {
		return 1 << 30
	}
	return n
}
