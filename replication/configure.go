package replication

import (
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
)

// logSettings are what a running log follows of its topic's configuration.
type logSettings struct {
	flushInterval time.Duration
	rolling       log.Rolling
}

// configureLogs brings the topics' configuration to the running logs. It belongs to
// the reconciler's goroutine.
func (h *Host) configureLogs(topics []*metadata.Topic) {
	for p, topic := range h.runningOf(topics) {
		if topic == p.configured { // a topic that changes is another one
			continue
		}
		p.configured = topic
		policy := h.policy(topic)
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
