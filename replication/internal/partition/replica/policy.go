package replica

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// retentionState is what ApplyRetention remembers between calls.
type retentionState struct {
	lastTrim  atomic.Pointer[Proposal] // the last trim that it proposed
	lastStart atomic.Int64             // the log start of that trim
	waited    atomic.Bool              // the last call had to keep segments for a member
}

// isProposed reports whether a trim to at least this log start is in flight.
func (s *retentionState) isProposed(start segment.Offset) bool {
	last := s.lastTrim.Load()
	return last != nil && !last.isDone() && s.lastStart.Load() >= int64(start)
}

// ApplyRetention proposes a trim for expired records and for segments that earlier trims had to
// leave. It does not block; the next call retries whatever did not succeed. needed is the first offset
// that the archive of a tiered log lacks, or that a reader needs for which the policy waits.
//
// Records expire whether or not every member has them; only their files wait (see Reclaim). It
// returns the member for which files have been kept since the previous call, if any.
func (p *Replica) ApplyRetention(policy policies.Topic, now time.Time, needed segment.Offset) (waitsFor raft.ServerID, waiting bool) {
	role := p.Leadership()
	if !role.Ready {
		return "", false
	}

	l := p.Log()
	start := policy.LogStart(l, now, needed)
	through, slowest := p.acknowledged(role.Term)
	freesFiles := l.Trimmable(through) || l.BeginsBeyondTrims(through)
	if (start > l.StartOffset() || freesFiles) && !p.retention.isProposed(start) {
		trim := segment.EncodeTrim(0, segment.Trim{Start: start, Through: through})
		p.retention.lastStart.Store(int64(start))
		p.retention.lastTrim.Store(p.tryPropose(role.Term, trim))
	}

	// One call may come just before an acknowledgement, so it takes two in a row.
	waits := p.KeepsTrimmed() && !freesFiles
	waited := p.retention.waited.Swap(waits)
	return slowest, waits && waited
}

// RollIfDue has all replicas seal their active segment, if this one leads and the segment has reached
// the policy's RollAge. It does not block; the next call retries if the roll does not succeed.
//
// A restart or a move forgets when the active segment was last written, and only a seal stores that
// time. Without a roll, a quiet partition's records would begin their retention again and again.
func (p *Replica) RollIfDue(policy policies.Topic, now time.Time) {
	role := p.Leadership()
	if !role.Ready {
		return
	}

	l := p.Log()
	limit, limited := policy.RollAge()
	age, hasRecords := l.ActiveAge(now)
	if !limited || !hasRecords || age < limit {
		return
	}

	// A trim of all records rolls the segment itself, and a full volume needs its reserve for trims.
	if p.retention.isProposed(l.NextOffset()) || p.AnyMemberLow() {
		return
	}
	p.ProposeHorizon(role.Term, segment.Horizon{Roll: true})
}

// logSettings are the parts of a Policy that a replica applies itself.
type logSettings struct {
	flushInterval time.Duration
	rolling       log.Rolling
	deletes       bool // Policy.Delete
	compacts      bool // Policy.Compaction is set
}

// SetPolicy makes the log follow a policy from now on. Only one goroutine may call it.
func (p *Replica) SetPolicy(policy policies.Topic) {
	next := logSettings{
		flushInterval: policy.FlushInterval,
		rolling:       log.Rolling{Bytes: policy.LargestSegment(), Age: policy.SegmentAge, Jitter: policy.SegmentJitter},
		deletes:       policy.Delete,
		compacts:      policy.Compaction != nil,
	}
	if now := p.settings.Load(); now == nil || *now != next {
		p.settings.Store(&next) // first: a snapshot transfer may be about to replace the log
		p.configure(p.Log())
	}
}

// Deletes reports whether retention and trims apply to the log.
func (p *Replica) Deletes() bool {
	set := p.settings.Load()
	return set != nil && set.deletes
}

// configure applies the current settings, if any, to a log. Of two concurrent calls, the later
// writer may hold the older settings, so it checks again afterwards: a topic that must sync may not
// continue without syncing.
func (p *Replica) configure(l *log.Log) {
	for set := (*logSettings)(nil); set != p.settings.Load(); {
		set = p.settings.Load()
		l.SetFlushInterval(set.flushInterval)

		share := p.config.Space.Shares.Of(p.Assignment())
		rolling := set.rolling
		rolling.Bytes = fitToVolume(rolling.Bytes, l.Size(), share)
		if set.compacts {
			rolling.Bytes = min(rolling.Bytes, p.config.Space.CompactionStep())
		}
		l.SetRolling(rolling)
	}
}
