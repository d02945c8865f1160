package replica

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// Policy is a topic's configuration as its logs need it.
type Policy struct {
	// SegmentBytes is the size in bytes at which a segment is closed; segment.bytes.
	SegmentBytes int64
	// SegmentAge is the age at which a segment is closed; segment.ms. 0: at no age.
	SegmentAge time.Duration
	// SegmentJitter is the most that is taken off that age at random; segment.jitter.ms.
	SegmentJitter time.Duration
	// FlushInterval is how long after an acknowledgement a record is synced, at the latest:
	// millrace.durability=replicated, and flush.ms. 0: it is synced before.
	FlushInterval time.Duration
	// Delete says that old records are removed as Retention says; cleanup.policy.
	Delete bool
	// Retention says which records are kept; retention.ms and retention.bytes.
	Retention log.Retention
	// Compaction is nil unless the topic is compacted; cleanup.policy.
	Compaction *log.Compaction
}

// ApplyRetention proposes a trim for what has expired, and for what earlier trims had to leave.
// It waits for nothing: what does not come about is tried again at the next check.
// It returns the member that retention has been waiting for since the previous call, if any.
func (p *Replica) ApplyRetention(policy Policy, now time.Time) (waitsFor raft.ServerID, waiting bool) {
	role := p.Leadership()
	if last := p.trimming.Load(); !role.Ready || last != nil && !last.isDone() {
		return "", false
	}
	through, slowest := p.acknowledged(role.Term)
	start, waits := p.Log().StartOffset(), false
	if policy.Delete {
		start, waits = p.Log().Expired(policy.Retention, now, through)
	}
	waiting = p.retentionWaited.Swap(waits) && waits // for longer than an acknowledgement takes
	if start > p.Log().StartOffset() || p.Log().Trimmable(through) {
		p.trimming.Store(p.tryPropose(role.Term, segment.EncodeTrim(0, segment.Trim{Start: start, Through: through})))
	}
	return slowest, waiting
}

// logSettings are what a running log follows of its topic's configuration.
type logSettings struct {
	flushInterval time.Duration
	rolling       log.Rolling
}

// SetPolicy makes the log follow a policy from now on. Only one goroutine may call it.
func (p *Replica) SetPolicy(policy Policy) {
	next := logSettings{
		flushInterval: policy.FlushInterval,
		rolling:       log.Rolling{Bytes: policy.SegmentBytes, Age: policy.SegmentAge, Jitter: policy.SegmentJitter},
	}
	if now := p.settings.Load(); now == nil || *now != next {
		p.settings.Store(&next) // first: a snapshot transfer may be about to replace the log
		p.configure(p.Log())
	}
}

// configure gives a log the settings in force, if there are any besides its options. Of two that
// do so at once, the one that is late may have the older ones, so it looks once more: a topic that
// is to sync must not go on without.
func (p *Replica) configure(l *log.Log) {
	for set := (*logSettings)(nil); set != p.settings.Load(); {
		set = p.settings.Load()
		l.SetFlushInterval(set.flushInterval)
		l.SetRolling(set.rolling)
	}
}
