package host

import (
	"strconv"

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

// segmentBytes is the topic's segment.bytes, Kafka's default if unset.
func segmentBytes(topic *metadata.Topic) int64 {
	n, err := strconv.ParseInt(topic.Configs["segment.bytes"], 10, 64)
	if err != nil || n <= 0 {
		return 1 << 30
	}
	return n
}
