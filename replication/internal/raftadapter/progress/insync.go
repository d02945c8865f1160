package progress

import (
	"time"

	"github.com/millrace/millrace/segment"
)

const (
	// InSyncLag is how long a follower may have been behind and still be in the in-sync set. Kafka's
	// replica.lag.time.max.ms is 30 s.
	InSyncLag = 10 * time.Second
	// AckTimeout is how long a voter that lacks entries may go without acknowledging before commits no
	// longer rely on it.
	AckTimeout = time.Second
	// memberLag is how recently a follower must have been caught up for a change of members.
	memberLag = 2 * time.Second
)

// InSyncForClients reports whether the follower belongs to the in-sync set, which clients and operators
// see. It tolerates the longest lag, so that the set does not change with each burst of writes. A
// follower that is away leaves the set at once.
func (m Match) InSyncForClients(now time.Time) bool {
	return m.State != Away && now.Sub(m.CaughtUpAt) < InSyncLag
}

// InSyncForCommits reports whether the next commits can rely on the follower, so that another one's
// catch-up may be throttled. Writers wait if that is wrong, so it tolerates the shortest silence.
func (m Match) InSyncForCommits(commit, last segment.Index, now time.Time) bool {
	if m.Index < commit {
		return false
	}
	return m.Index >= last || now.Sub(m.At) < AckTimeout
}

// InSyncForMembership reports whether a change of a partition's members can rely on the follower, to
// promote it or to remove another.
func (m Match) InSyncForMembership(commit segment.Index, now time.Time) bool {
	// Its broker may be running without it, and in an idle partition its old index still looks current.
	if m.State == Away || now.Sub(m.At) >= InSyncLag {
		return false
	}

	// Under steady writes, a follower with a slower disk than the others never holds all that is
	// committed at that moment.
	return m.Index >= commit || now.Sub(m.CaughtUpAt) < memberLag
}

// InSyncForMetadata reports whether a change of the metadata group's members, or of its leader, can rely
// on the follower. That group is written rarely, so the rule needs no tolerance for lag.
func (m Match) InSyncForMetadata(commit segment.Index) bool {
	return m.Index > 0 && m.Index >= commit
}

// InSyncForHandover reports whether the follower would win an election now. The leader votes only for a
// log that is as long as its own, so uncommitted entries count too.
func (m Match) InSyncForHandover(last segment.Index) bool {
	return m.Index > 0 && m.Index >= last
}

// InSyncForIdling reports whether a request without entries would teach the follower nothing, so that
// the leader need not send it. It alone asks what the follower knows, and not only what it holds.
func (p *Progress) InSyncForIdling(commit, last segment.Index) bool {
	return !p.IsAway() && p.match.Index == last && !p.LacksCommit(commit)
}
