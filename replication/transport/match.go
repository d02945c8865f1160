package transport

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// Match is what a follower has acknowledged to this leader in its current term.
// Raft itself tells nobody.
type Match struct {
	// Index is the last entry it acknowledged; it holds everything up to there, as
	// this leader does.
	Index segment.Index
	// Term is the term of that entry.
	Term segment.Term
	// At is when it last acknowledged something, or, lacking nothing, accepted a heartbeat.
	At time.Time
	// CaughtUpAt is the latest moment of which is known that the follower came to
	// hold everything that the leader held then, zero for none.
	CaughtUpAt time.Time
	// Away: it, or its node, was not there when it was last asked. What it acknowledged
	// before may be lost.
	Away bool
}

// InSyncLag is how long a follower may have been behind and still count as in sync (Kafka's
// replica.lag.time.max.ms is 30 s; a broker that is down is not in sync at once).
const InSyncLag = 10 * time.Second

// InSync reports whether the follower is there and had all there was not long ago.
func (m Match) InSync(now time.Time) bool { return !m.Away && now.Sub(m.CaughtUpAt) < InSyncLag }

// progress is the match of a follower and what goes with it; all of it belongs to
// one leader term and is forgotten with it, because a later leader may cut what
// was acknowledged to this one.
type progress struct {
	match    Match
	commit   uint64    // the highest commit index that it is known to have heard
	accepted time.Time // when it last accepted a request; zero once it has refused one

	// One moment at a time is watched: when the follower acknowledges what the
	// leader's last entry was then, it was caught up as of then.
	watchedAt    time.Time
	watchedIndex uint64

	far      bool      // it is caught up beside the writes, see Catchup
	left     int64     // and lacked so many bytes behind the last request; 0: not known
	resumeAt time.Time // and gets the next one then
}

// mark begins to watch the moment before a request is sent, unless an earlier one
// is still watched.
func (g *GroupTransport) mark(p *replica) {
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

// acknowledge notes what an answer proves: a follower that accepts a request has
// the entry before it and those in it. Answers of another term than the reign's
// prove nothing any more. A heartbeat proves nothing about a log, see idle.go.
func (g *GroupTransport) acknowledge(p *replica, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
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

// rejectsPrevEntry reports whether a follower that follows this leader lacks the entry before those of
// a request.
func rejectsPrevEntry(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return !resp.Success && resp.Term == args.Term && args.PrevLogEntry > 0
}

// forget notes that a follower lacks an entry. If it had acknowledged it, its machine went down
// with what was not synced: it counts for what it acknowledges from here on.
func (g *GroupTransport) forget(p *replica, args *raft.AppendEntriesRequest) {
	g.update(p, args.Term, func(pr *progress, now time.Time) {
		if args.PrevLogEntry <= uint64(pr.match.Index) {
			pr.match, pr.commit = Match{}, 0
		}
		pr.accepted, pr.match.Away, p.unknown = now, false, false
	})
}

// advance writes an acknowledgement down.
func (g *GroupTransport) advance(p *replica, leaderTerm, index, term, commit uint64) {
	g.update(p, leaderTerm, func(pr *progress, now time.Time) {
		p.unknown = false
		g.advanceLocked(pr, now, index, term, commit)
	})
}

// update changes what is known of a follower in a term, and tells if that makes it in sync.
func (g *GroupTransport) update(p *replica, leaderTerm uint64, change func(*progress, time.Time)) {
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

func (g *GroupTransport) advanceLocked(pr *progress, now time.Time, index, term, commit uint64) {
	pr.accepted, pr.match.At, pr.match.Away = now, now, false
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

// noteCaughtUpLocked notes that a follower is caught up as of now, if it lacks nothing. The
// leader's last entry is looked at after now: it may only be a later one.
func (g *GroupTransport) noteCaughtUpLocked(pr *progress, now time.Time) {
	m := &pr.match
	if instance := g.instance(); instance != nil && m.Index > 0 && uint64(m.Index) >= instance.LastIndex() {
		m.At, m.CaughtUpAt, pr.watchedAt = now, now, time.Time{}
	}
}

// missed notes that a follower was not there. Its node may be, and say that it knows of no such
// replica.
func (g *GroupTransport) missed(p *replica, why holdReason) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.progress.match.Away, p.unknown = true, why.unknown && !why.full
	g.checkMajorityLocked()
}

// lastEntry is index and term of the last entry that a request proves.
func lastEntry(args *raft.AppendEntriesRequest) (index, term uint64) {
	if n := len(args.Entries); n > 0 {
		return args.Entries[n-1].Index, args.Entries[n-1].Term
	}
	return args.PrevLogEntry, args.PrevLogTerm
}

// Matches is what the followers have acknowledged to this instance as the leader
// of term; empty if it does not lead in it. Followers that acknowledged nothing
// yet are left out.
func (g *GroupTransport) Matches(term segment.Term) map[raft.ServerID]Match {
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
