package raftutil

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/segment"
)

// PeerStates holds the last group-up message of each connected peer of a replica. It is safe for
// concurrent use. It uses a slice because there are few peers and one PeerStates for each
// partition; a map takes several times the memory.
type PeerStates struct {
	mu    sync.Mutex
	peers []peerState
	// campaigned is when this replica last campaigned based on these reports. It is reset when a
	// peer changes its report or disconnects.
	campaigned time.Time
}

// peerState is the last report of one peer.
type peerState struct {
	status    raftgroup.GroupUp
	connected bool // the report is still valid
	heardAt   time.Time
	repliedAt time.Time // when Record last asked for a reply
	missedAt  time.Time // when Votes first found the report invalid
}

// findLocked returns a peer's entry, or nil if it has never reported.
func (u *PeerStates) findLocked(id raft.ServerID) *peerState {
	for i := range u.peers {
		if u.peers[i].status.Replica == id {
			return &u.peers[i]
		}
	}
	return nil
}

// entryLocked returns a peer's entry, creating it if necessary. A node has one replica of a group
// at a time, so a new replica takes over its predecessor's entry. Otherwise the list would grow
// with each replaced disk, and with each id that a peer invents.
func (u *PeerStates) entryLocked(id raft.ServerID) *peerState {
	if p := u.findLocked(id); p != nil {
		return p
	}
	node, _, _ := strings.Cut(string(id), "/")
	for i := range u.peers {
		if before, _, _ := strings.Cut(string(u.peers[i].status.Replica), "/"); before == node {
			u.peers[i] = peerState{}
			return &u.peers[i]
		}
	}
	u.peers = append(u.peers, peerState{})
	return &u.peers[len(u.peers)-1]
}

// statusLocked returns a peer's last report, if the peer is connected.
func (u *PeerStates) statusLocked(id raft.ServerID) (status raftgroup.GroupUp, known bool) {
	if p := u.findLocked(id); p != nil && p.connected {
		return p.status, true
	}
	return raftgroup.GroupUp{}, false
}

// replyInterval is the minimum time between two replies to a peer that reports nothing new.
const replyInterval = time.Second

// Record stores a peer's status and reports whether the peer should get this replica's status in
// reply, which it should if the status is new. A changed log end of a replica that follows a leader
// does not count as new: under load it differs every time, and two replicas would reply to each
// other forever. Nor does a changed term alone: every election has a new term, and two replicas
// that reply to each other would start an election with each reply.
//
// A peer on probation gets a reply even without a change, at most once in replyInterval. It repeats
// its status because it waits for reports from all others, which it may have discarded when it lost
// a connection that this node still considered up.
func (u *PeerStates) Record(s raftgroup.GroupUp) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	now, p := time.Now(), u.entryLocked(s.Replica)
	before, known := p.status, p.connected
	p.status, p.connected, p.heardAt = s, true, now
	before.Term = s.Term
	if known && s.Leader != "" {
		before.LastTerm, before.LastIndex, before.Leader = s.LastTerm, s.LastIndex, s.Leader
	}
	if known && before == s && (s.Probation == 0 || now.Sub(p.repliedAt) < replyInterval) {
		return false
	}
	if known {
		u.campaigned = time.Time{}
	}
	p.repliedAt = now
	return true
}

// reportWait is how long Votes waits for a report. A peer that has not noticed the lost connection
// sends none.
const reportWait = time.Second

// Votes reports whether a peer that responds also grants votes. After a restart its first response
// may overtake the report that it is on probation.
func (u *PeerStates) Votes(id raft.ServerID) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	p := u.findLocked(id)
	switch {
	case p == nil:
		return true
	case p.connected:
		return !p.status.Withholds
	case p.missedAt.IsZero():
		p.missedAt = time.Now()
	}
	return time.Since(p.missedAt) >= reportWait
}

// Forget invalidates the report of a peer that is no longer connected.
func (u *PeerStates) Forget(id raft.ServerID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if p := u.findLocked(id); p != nil {
		p.connected, p.missedAt, u.campaigned = false, time.Time{}, time.Time{}
	}
}

// MayCampaign records a campaign and returns true, unless the replica is still the candidate of a
// campaign that it can win, because the majority that it began with is unchanged. When a thousand
// groups start at once, votes take seconds, and a second campaign would discard them or depose the
// winner. A campaign is not protected if a peer is beyond the replica's term, because that peer may
// already have voted in the next term.
func (u *PeerStates) MayCampaign(term segment.Term, candidate bool) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if candidate && time.Since(u.campaigned) < timing.SlowElection {
		return false
	}
	u.campaigned = time.Now()
	if slices.ContainsFunc(u.peers, func(p peerState) bool { return p.connected && p.status.Term > term }) {
		u.campaigned = time.Time{}
	}
	return true
}

// ShouldCampaign reports whether the replica own should campaign in a group with these members,
// given in preference order. It should if a majority is up, none of it knows a leader, and no log
// among them is longer, or equally long and preferred. It waits for any member that is expected to
// report soon.
func (u *PeerStates) ShouldCampaign(own raftgroup.GroupUp, members []raft.ServerID, expected func(raft.ServerID) bool) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if own.Leader != "" {
		return false
	}

	up, before := 0, true // before is true for members that precede own
	for _, id := range members {
		if id == own.Replica {
			up++
			before = false
			continue
		}

		peer, known := u.statusLocked(id)
		if !known && expected(id) {
			return false
		}
		if !known {
			continue
		}
		if peer.Withholds && peer.Leader == "" {
			continue // it neither votes nor campaigns
		}

		up++
		if peer.Leader == own.Replica {
			peer.Leader = "" // stale: this replica has restarted and does not lead
		}
		if peer.Leader != "" || Longer(peer, own) || before && !Longer(own, peer) {
			return false
		}
	}
	return !before && up > len(members)/2
}

// Longer reports whether a's log is more up to date than b's.
func Longer(a, b raftgroup.GroupUp) bool {
	return LogEnd{a.LastTerm, a.LastIndex}.After(LogEnd{b.LastTerm, b.LastIndex})
}

// Has reports whether the replica has reported since it was last disconnected.
func (u *PeerStates) Has(id raft.ServerID) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	_, ok := u.statusLocked(id)
	return ok
}

// All returns the connected replicas that have reported.
func (u *PeerStates) All() (ids []raft.ServerID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, p := range u.peers {
		if p.connected {
			ids = append(ids, p.status.Replica)
		}
	}
	return ids
}

// LogEnd is the last entry of a log.
type LogEnd struct {
	Term  segment.Term
	Index segment.Index
}

// After reports whether this log is more up to date than another (section 5.4.1 of the Raft paper).
func (e LogEnd) After(other LogEnd) bool {
	if e.Term != other.Term {
		return e.Term > other.Term
	}
	return e.Index > other.Index
}

// FollowsLeader reports whether a replica follows a leader that may still be one. A leader that has
// reported a later term and no leader of its own is not. Raft finds that out only after its long
// timeout, and grants no vote until then.
func (u *PeerStates) FollowsLeader(s raftgroup.GroupUp) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.followsLeaderLocked(s)
}

func (u *PeerStates) followsLeaderLocked(s raftgroup.GroupUp) bool {
	leader, known := u.statusLocked(s.Leader)
	return s.Leader != "" && !(known && s.Leader != s.Replica && leader.Leader == "" && leader.Term > s.Term)
}

// Longest returns the end of the longest log of all voters, which must include own. It returns nil
// unless every voter has reported since the given time and follows no leader, and the voters that
// are not in doubt are no majority. Voters for which silent is true never report again and are not
// waited for.
func (u *PeerStates) Longest(own raftgroup.GroupUp, voters []raft.ServerID, silent func(raft.ServerID) bool, since time.Time) *LogEnd {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.followsLeaderLocked(own) {
		return nil
	}

	longest, doubtful, votes := own, 0, false
	for _, id := range voters {
		status, present := u.statusLocked(id)
		follows := status.Leader != own.Replica && u.followsLeaderLocked(status)
		present = present && !follows && !u.findLocked(id).heardAt.Before(since)
		if id == own.Replica {
			status, present, votes = own, true, true
		} else if silent(id) {
			doubtful++ // it grants no vote
			continue
		}
		if !present {
			return nil
		}

		if status.Probation != 0 {
			doubtful++
		}
		if Longer(status, longest) {
			longest = status
		}
	}

	if !votes || len(voters)-doubtful > len(voters)/2 {
		return nil
	}
	return &LogEnd{Term: longest.LastTerm, Index: longest.LastIndex}
}

// Present counts the other members that are connected and have reported. It also counts the other
// members that are on probation, or for which silent says that they never report again.
func (u *PeerStates) Present(members []raft.ServerID, local raft.ServerID, silent func(raft.ServerID) bool) (present, doubtful int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, id := range members {
		if id != local && silent(id) {
			doubtful++
			continue
		}
		peer, known := u.statusLocked(id)
		if !known || id == local {
			continue
		}
		present++
		if peer.Probation != 0 {
			doubtful++
		}
	}
	return present, doubtful
}
