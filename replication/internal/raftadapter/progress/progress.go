package progress

import (
	"time"

	"github.com/millrace/millrace/segment"
)

// State says how far a leader can rely on what a follower has acknowledged.
type State uint8

const (
	// Probing means that no entry is known to match. Raft is looking for where the logs agree.
	Probing State = iota
	// Replicating means that the follower holds the entries that it has acknowledged.
	Replicating
	// Away means that the replica or its node was unavailable, and has said nothing about its log since.
	// It may have lost what it acknowledged before.
	Away
)

// Match is what a follower has acknowledged to one leader in one term. It is the part of a Progress
// that other packages get a copy of.
type Match struct {
	// State decides what the other fields mean.
	State State

	// Index is the last entry that the follower has acknowledged, and Term is that entry's term.
	//
	// In Probing, both are 0. In Replicating, its log equals the leader's up to there. In Away, they
	// are what they were when it left.
	Index segment.Index
	Term  segment.Term

	// At is when it last acknowledged an entry or, while it had the whole log, accepted a heartbeat.
	//
	// In Probing, it is zero. In Away, heartbeats do not move it.
	At time.Time

	// CaughtUpAt is the latest time for which the follower is known to have received all that the
	// leader had then.
	//
	// In Probing, it is zero. In Replicating, it is zero until the follower has caught up. In Away, it
	// says nothing about the present, and leaving Away resets it.
	CaughtUpAt time.Time
}

// Progress is a leader's knowledge of one follower. It belongs to one term and is discarded with it,
// because a later leader may truncate what was acknowledged to this one. The zero value is in Probing.
// It is not safe for concurrent use.
type Progress struct {
	match Match

	// commit is the highest commit index that the follower is known to have heard.
	//
	// In Probing, it is 0. In the other states, 0 makes the leader send a commit notice, whose response
	// shows what the follower still has.
	commit segment.Index

	// contact is when the follower last accepted this leader, in any state. It is zero after the
	// follower has rejected the leader.
	contact time.Time

	// sample is where the leader's log ended when a request was sent. Under steady writes a follower
	// never has the leader's last entry, but once it has this one, it was caught up as of that time.
	//
	// In Away, it may be from before the absence, and leaving Away drops it.
	sample logEnd

	// Catchup says whether entries to the follower are throttled. That can be so in any state.
	Catchup Catchup
}

// logEnd is the last index of the leader's log at one time. The zero value is none.
type logEnd struct {
	at    time.Time
	index segment.Index
}

// Acknowledgement is what an accepted request proves.
type Acknowledgement struct {
	// Index and Term name the request's last entry, or the one before it if it has none. Index is not 0.
	Index segment.Index
	Term  segment.Term
	// Commit is the request's commit index.
	Commit segment.Index
}

// Match returns what the follower has acknowledged.
func (p *Progress) Match() Match { return p.match }

// IsAway reports whether the follower is in Away.
func (p *Progress) IsAway() bool { return p.match.State == Away }

// Commit returns the highest commit index that the follower is known to have heard.
func (p *Progress) Commit() segment.Index { return p.commit }

// Contact returns when the follower last accepted this leader, or zero if it does not accept it.
func (p *Progress) Contact() time.Time { return p.contact }

// LacksCommit reports whether the follower holds committed entries that it does not know to be committed.
func (p *Progress) LacksCommit(commit segment.Index) bool {
	return min(commit, p.match.Index) > p.commit
}

// Send records that a request leaves while the leader's log ends at last. An earlier sample stays until
// the follower has reached it.
func (p *Progress) Send(last segment.Index, now time.Time) {
	if p.sample.at.IsZero() {
		p.sample = logEnd{at: now, index: last}
	}
}

// Acknowledge records that the follower has accepted a request, and moves it from Probing to
// Replicating. It stays in Away, because a response may be older than the absence; see Return.
func (p *Progress) Acknowledge(proved Acknowledgement, now time.Time) {
	p.contact = now
	p.match.At = now

	// The follower bounds the commit index in the same way.
	p.commit = max(p.commit, min(proved.Commit, proved.Index))

	if !p.sample.at.IsZero() && proved.Index >= p.sample.index {
		p.match.CaughtUpAt = p.sample.at
		p.sample = logEnd{}
	}

	if proved.Index > p.match.Index {
		p.match.Index = proved.Index
		p.match.Term = proved.Term
	}
	if p.match.State == Probing {
		p.match.State = Replicating
	}
}

// CompareWithLeader records that the follower is caught up as of now, if it has the leader's last
// entry. The caller reads last after now, so that last can only be too high.
func (p *Progress) CompareWithLeader(last segment.Index, now time.Time) {
	if p.match.Index == 0 || p.match.Index < last {
		return
	}

	p.match.At = now
	p.match.CaughtUpAt = now
	p.sample = logEnd{}
}

// RejectEntry records that the follower accepts this leader, but lacks an entry. That ends Away.
//
// It reports whether the follower had acknowledged the entry. Its machine then went down with unsynced
// data, so it returns to Probing, and only its future acknowledgements count.
func (p *Progress) RejectEntry(index segment.Index, now time.Time) (lost bool) {
	// This comes first, since it drops the sample from before an absence only in Away.
	p.Return()
	p.contact = now

	lost = index <= p.match.Index
	if lost {
		p.match = Match{State: Probing}
		p.commit = 0
	}

	// It lags by more than the rejected request has assumed.
	p.Catchup.lowestLag = 0
	return lost
}

// AcceptLeader records a response that accepts this leader and says nothing about a log, such as a
// heartbeat's. The state stays as it is.
func (p *Progress) AcceptLeader(now time.Time) { p.contact = now }

// RejectLeader records that the follower does not accept this leader. The state stays as it is.
func (p *Progress) RejectLeader() { p.contact = time.Time{} }

// ForgetCommit records that the follower may no longer know the commit index, as after a restart.
func (p *Progress) ForgetCommit() { p.commit = 0 }

// Leave moves the follower to Away.
func (p *Progress) Leave() { p.match.State = Away }

// Return ends Away, and does nothing in the other states. The follower has to catch up again: its
// earlier times would keep it in sync for InSyncLag, whatever it has missed.
func (p *Progress) Return() {
	if p.match.State != Away {
		return
	}

	p.match.State = Replicating
	if p.match.Index == 0 {
		p.match.State = Probing
	}

	p.match.CaughtUpAt = time.Time{}
	p.sample = logEnd{}
}
