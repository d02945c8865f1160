package replication

import (
	"context"
	"time"

	"github.com/millrace/millrace/log"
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
func (h *Host) policy(view *metadata.View, topic *metadata.Topic) Policy {
	if h.config.Policy == nil {
		return Policy{SegmentBytes: segmentBytes(topic)}
	}
	return h.config.Policy(view, topic)
}

// policySource is what a policy is made from; a topic that changes is another one.
type policySource struct {
	topic    *metadata.Topic
	defaults metadata.ConfigsVersion
}

// logSettings are what a running log follows of its topic's configuration.
type logSettings struct {
	flushInterval time.Duration
	rolling       log.Rolling
}

// configureLogs brings the topics' configuration to the running logs. It belongs to
// the reconciler's goroutine.
func (h *Host) configureLogs(view *metadata.View, topics []*metadata.Topic) {
	for p, topic := range h.runningOf(topics) {
		source := policySource{topic, view.BrokerConfigsVersion()}
		if source == p.configured {
			continue
		}
		p.configured = source
		policy := h.policy(view, topic)
		p.settings.Store(&logSettings{ // first: a seed may be about to replace the log
			flushInterval: policy.FlushInterval,
			rolling:       log.Rolling{Bytes: policy.SegmentBytes, Age: policy.SegmentAge, Jitter: policy.SegmentJitter},
		})
		p.configure(p.Log())
	}
}

// configure gives a log the settings in force, if there are any besides its options. Of two that
// do so at once, the one that is late may have the older ones, so it looks once more: a topic that
// is to sync must not go on without.
func (p *Partition) configure(l *log.Log) {
	for set := (*logSettings)(nil); set != p.settings.Load(); {
		set = p.settings.Load()
		l.SetFlushInterval(set.flushInterval)
		l.SetRolling(set.rolling)
	}
}
