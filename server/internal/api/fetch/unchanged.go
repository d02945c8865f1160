package fetch

import (
	"context"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

// Most partitions of a session have nothing new, and an incremental response omits them. The check
// here recognizes the commonest such case for much less than a read costs. It relies on no signal:
// it asks the replica and the log for their present state, and leaves every other case to the read.

// skippableTopic returns the topic of a partition, or nil if all of that topic's partitions must be
// read.
func (f *request) skippableTopic(want *fetchPartition) *metadata.Topic {
	if !f.incremental {
		return nil
	}
	if f.body.Rack != "" {
		// The preferred replica can change while the leader and its log do not.
		return nil
	}

	topic, failure := routing.FindTopic(f.view, want.ref)
	if failure != nil {
		return nil
	}
	return topic
}

// unchanged reports that a read of the partition would find no error, no records, and the offsets
// that the client already has, and that the watcher is subscribed to its log.
func (f *request) unchanged(ctx context.Context, topic *metadata.Topic, want *fetchPartition) bool {
	committed, failure := routing.ReadsCommitted(f.body.IsolationLevel)
	if failure != nil || !want.caughtUp(committed) {
		return false
	}

	replica, subscribed, found := f.watcher.leader(topic.ID, want)
	if !found || !replica.Running() {
		return false
	}

	role := replica.Leadership()
	sameEpoch := want.epoch == -1 || segment.Term(want.epoch) == role.Term
	if !role.Leader || !role.Ready || !sameEpoch {
		return false
	}

	records := replica.Log()
	if routing.LocalLog(records) != subscribed || !routing.KnowsStart(ctx, records, role.Term, false) {
		return false
	}

	start := records.StartOffset()
	watermark, stable := records.Watermarks()
	return want.sent.has(watermark, stable, start)
}

// caughtUp reports whether the offset is in range and has no records to read, going by the offsets
// of the last response.
func (p *fetchPartition) caughtUp(committed bool) bool {
	end := p.sent.watermark
	if committed {
		end = p.sent.stable
	}
	return p.offset >= max(p.sent.start, end) && p.offset <= p.sent.watermark
}
