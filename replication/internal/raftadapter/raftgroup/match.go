package raftgroup

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/segment"
)

// Match is what a follower has acknowledged to this leader in the current term. Raft does not
// expose it.
type Match struct {
	// Index is the last entry that it acknowledged. Its log matches the leader's up to there.
	Index segment.Index
	// Term is the term of that entry.
	Term segment.Term
	// At is when it last acknowledged something or, while fully caught up, accepted a heartbeat.
	At time.Time
	// CaughtUpAt is the latest time for which the follower is known to have received everything
	// that the leader had then, or zero. It is reset when a follower that was away responds.
	CaughtUpAt time.Time
	// Away is set if the replica or its node was unavailable at the last request. What it
	// acknowledged before may be lost.
	Away bool
}

// InSyncLag is how long a follower may have been behind and still count as in sync (Kafka's
// replica.lag.time.max.ms is 30 s; a broker that is down is not in sync at once).
const InSyncLag = 10 * time.Second

// InSync reports whether the follower is available and was caught up within InSyncLag.
func (m Match) InSync(now time.Time) bool { return !m.Away && now.Sub(m.CaughtUpAt) < InSyncLag }

// progress is the leader's state for one follower. It belongs to one leader term and is discarded
// with it, because a later leader may truncate what was acknowledged to this one.
type progress struct {
	match    Match
	commit   uint64    // the highest commit index that it is known to have heard
	accepted time.Time // when it last accepted a request; zero after a rejection

	// watchedAt and watchedIndex sample the leader's last index at one time. When the follower
	// acknowledges that index, it was caught up as of that time.
	watchedAt    time.Time
	watchedIndex uint64

	window *pipeline.Window // the requests in flight to a distant follower, or nil

	far  bool  // in throttled catch-up; see Catchup
	left int64 // its lowest lag in bytes after a request; 0 if unknown
	// copyEnd is where the copy of a new replica ends, or 0 for a voter. It is nil before the first entries.
	copyEnd *uint64
}

// mark samples the leader's last index before a request is sent, unless an earlier sample is
// pending.
func (g *Transport) mark(p *replica) {
	instance := g.instance()
	if instance == nil {
		return
	}
	now, last := time.Now(), instance.LastIndex()
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.progress.watchedAt.IsZero() {
		p.progress.watchedAt, p.progress.watchedIndex = now, last
	}
}

// acknowledge records what a response proves: a follower that accepts a request has its entries and
// the one before them. Responses from another term prove nothing, and a heartbeat proves nothing
// about a log; see noteContact.
func (g *Transport) acknowledge(p *replica, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	index, term := lastEntry(args)
	switch {
	case rejectsPrevEntry(args, resp):
		g.forget(p, args)
	case !resp.Success || resp.Term != args.Term || index == 0:
		g.noteContact(p, args.Term, resp)
	default:
		g.advance(p, args.Term, index, term, args.LeaderCommitIndex)
	}
}

// rejectsPrevEntry reports whether a follower of this leader lacks the entry before those of a
// request.
func rejectsPrevEntry(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return !resp.Success && resp.Term == args.Term && args.PrevLogEntry > 0
}

// forget records that a follower lacks an entry. If it had acknowledged that entry, its machine
// went down with unsynced data, and only its future acknowledgements count.
func (g *Transport) forget(p *replica, args *raft.AppendEntriesRequest) {
	g.update(p, args.Term, func(pr *progress, now time.Time) {
		if args.PrevLogEntry <= uint64(pr.match.Index) {
			pr.match, pr.commit = Match{}, 0
			pr.dropWindow()
		}
		pr.left = 0 // It lags by more than that request has assumed.
		pr.noteAvailable()
		pr.accepted, p.unknown = now, false
	})
}

// noteAvailable records that a follower responds. One that was away has to catch up again: its
// earlier times would keep it in sync for InSyncLag, whatever it has missed.
func (pr *progress) noteAvailable() {
	if !pr.match.Away {
		return
	}

	pr.match.Away = false
	pr.match.CaughtUpAt = time.Time{}
	pr.watchedAt = time.Time{}
}

// advance records an acknowledgement.
func (g *Transport) advance(p *replica, leaderTerm, index, term, commit uint64) {
	g.update(p, leaderTerm, func(_ *progress, now time.Time) {
		g.advanceReplicaLocked(p, now, index, term, commit)
	})
}

// advanceReplicaLocked is advance within update.
func (g *Transport) advanceReplicaLocked(p *replica, now time.Time, index, term, commit uint64) {
	pr := &p.progress
	p.unknown = false

	// A response may have waited for the leader's sync while its sender died.
	gone := pr.match.Away && !g.config.Network.Up(p.node)
	if !gone {
		pr.noteAvailable()
	}

	g.advanceLocked(pr, now, index, term, commit)
}

// update changes a follower's progress within a term, and calls OnInSync if that brings it in sync.
func (g *Transport) update(p *replica, leaderTerm uint64, change func(*progress, time.Time)) {
	g.mu.Lock()
	if g.leading.term != leaderTerm || g.leading.ctx.Err() != nil {
		g.mu.Unlock()
		return
	}
	now, m := time.Now(), &p.progress.match
	before := m.InSync(now)
	change(&p.progress, now)
	after := m.InSync(now)
	g.mu.Unlock()
	if after && !before && g.config.OnInSync != nil {
		g.config.OnInSync()
	}
}

func (g *Transport) advanceLocked(pr *progress, now time.Time, index, term, commit uint64) {
	pr.accepted, pr.match.At = now, now
	pr.commit = max(pr.commit, min(commit, index)) // the receiver clamps likewise
	if !pr.watchedAt.IsZero() && index >= pr.watchedIndex {
		pr.match.CaughtUpAt = pr.watchedAt
		pr.watchedAt = time.Time{}
	}
	if segment.Index(index) > pr.match.Index {
		pr.match.Index, pr.match.Term = segment.Index(index), segment.Term(term)
	}
	g.noteCaughtUpLocked(pr, now)
}

// noteCaughtUpLocked records that a follower is caught up as of now, if it has the leader's last
// entry. That index is read after now, so it can only be too high.
func (g *Transport) noteCaughtUpLocked(pr *progress, now time.Time) {
	m := &pr.match
	if instance := g.instance(); instance != nil && m.Index > 0 && uint64(m.Index) >= instance.LastIndex() {
		m.At, m.CaughtUpAt, pr.watchedAt = now, now, time.Time{}
	}
}

// missed records that a follower was unavailable. Its node may be up and report that it has no such
// replica.
func (g *Transport) missed(p *replica, why holdReason) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.progress.match.Away, p.unknown = true, why.unknown && !why.full
	g.checkMajorityLocked()
}

// lastEntry returns the index and term of the last entry that a request proves.
func lastEntry(args *raft.AppendEntriesRequest) (index, term uint64) {
	if n := len(args.Entries); n > 0 {
		return args.Entries[n-1].Index, args.Entries[n-1].Term
	}
	return args.PrevLogEntry, args.PrevLogTerm
}

// Matches returns what the followers have acknowledged to this instance as the leader of term. It
// is empty if the instance does not lead in that term, and omits followers that have acknowledged
// nothing.
func (g *Transport) Matches(term segment.Term) map[raft.ServerID]Match {
	g.mu.Lock()
	defer g.mu.Unlock()
	matches := make(map[raft.ServerID]Match)
	if g.leading.term != uint64(term) || g.leading.ctx.Err() != nil || !g.leads(g.leading.term) {
		return matches
	}
	for id, p := range g.replicas {
		if p.progress.match.Index > 0 {
			matches[id] = p.progress.match
		}
	}
	return matches
}
