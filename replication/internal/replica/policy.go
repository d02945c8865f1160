package replica

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// Policy is the part of a topic's configuration that its logs need.
type Policy struct {
	// SegmentBytes is the size in bytes at which a segment is rolled (segment.bytes).
	SegmentBytes int64
	// SegmentAge is the age at which a segment is rolled (segment.ms), or 0 for never.
	SegmentAge time.Duration
	// SegmentJitter is the most that is randomly subtracted from that age (segment.jitter.ms).
	SegmentJitter time.Duration
	// FlushInterval is the longest time from a record's acknowledgement to its sync
	// (millrace.durability=replicated and flush.ms). With 0 the sync comes first.
	FlushInterval time.Duration
	// Delete enables the removal of old records according to Retention (cleanup.policy).
	Delete bool
	// Retention says which records are kept (retention.ms and retention.bytes).
	Retention log.Retention
	// Compaction is nil unless the topic is compacted (cleanup.policy).
	Compaction *log.Compaction
	// Local is nil unless the topic is tiered. It then says which records stay on the disks
	// (local.retention.ms and local.retention.bytes), and the archive applies Retention.
	Local *log.Retention
	// Importing lets Local go by timestamps alone, or years of records would have to fit on the disks.
	Importing bool
}

// ExpiredLocally is log.Log.Expired for Local, which must not be nil.
func (p Policy) ExpiredLocally(l *log.Log, now time.Time, through segment.Index) (start segment.Offset, held bool) {
	if p.Importing {
		return l.ExpiredByTimestamp(*p.Local, now, through)
	}
	return l.Expired(*p.Local, now, through)
}

// retentionState is what ApplyRetention remembers between calls.
type retentionState struct {
	lastTrim atomic.Pointer[Proposal] // the last trim that it proposed
	waited   atomic.Bool              // the last call had to wait for a member
}

// ApplyRetention proposes a trim for expired records and for segments that earlier trims had to
// leave. It does not block; the next call retries whatever did not succeed. It returns the member
// that retention has been waiting for since the previous call, if any. A tiered log is trimmed at
// most up to archived.
func (p *Replica) ApplyRetention(policy Policy, now time.Time, archived segment.Offset) (waitsFor raft.ServerID, waiting bool) {
	role := p.Leadership()
	if last := p.retention.lastTrim.Load(); !role.Ready || last != nil && !last.isDone() {
		return "", false
	}
	through, slowest := p.acknowledged(role.Term)
	start, waits := p.Log().StartOffset(), false
	if policy.Delete && policy.Local != nil {
		expired, held := policy.ExpiredLocally(p.Log(), now, through)
		start, waits = max(start, min(expired, archived)), held
	} else if policy.Delete {
		start, waits = p.Log().Expired(policy.Retention, now, through)
	}
	waiting = p.retention.waited.Swap(waits) && waits // twice in a row: longer than an ack takes
	if start > p.Log().StartOffset() || p.Log().Trimmable(through) {
		p.retention.lastTrim.Store(p.tryPropose(role.Term, segment.EncodeTrim(0, segment.Trim{Start: start, Through: through})))
	}
	return slowest, waiting
}

// logSettings are the parts of a Policy that an open log applies itself.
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

// configure applies the current settings, if any, to a log. Of two concurrent calls, the later
// writer may hold the older settings, so it checks again afterwards: a topic that must sync may not
// continue without syncing.
func (p *Replica) configure(l *log.Log) {
	for set := (*logSettings)(nil); set != p.settings.Load(); {
		set = p.settings.Load()
		l.SetFlushInterval(set.flushInterval)
		l.SetRolling(set.rolling)
	}
}
