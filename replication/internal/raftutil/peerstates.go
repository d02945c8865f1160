package raftutil

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// PeerStates is what a partition's peers last said of themselves, for as long as
// they are connected. It is a list because it is short, and there is one for each
// partition: a map takes several times the memory.
type PeerStates struct {
	mu    sync.Mutex
	peers []peerState
	// campaigned is when this replica campaigned on their word; zero once one has taken it back.
	campaigned time.Time
}

// peerState is one of them.
type peerState struct {
	status    transport.GroupUp
	connected bool // what it said still counts
	heardAt   time.Time
	answered  time.Time // when heard last said that it is to be answered
}

// findLocked is the place of a peer, nil for one that never spoke.
func (u *PeerStates) findLocked(id raft.ServerID) *peerState {
	for i := range u.peers {
		if u.peers[i].status.Replica == id {
			return &u.peers[i]
		}
	}
	return nil
}

// placeLocked is the place of a peer that speaks. A node has one replica of a group at a time,
// so that a new one takes the place of that before: else the list would grow with each disk that
// is replaced, and with each name that a peer makes up.
func (u *PeerStates) placeLocked(id raft.ServerID) *peerState {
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

// statusLocked is what a peer last said, if it is connected.
func (u *PeerStates) statusLocked(id raft.ServerID) (status transport.GroupUp, known bool) {
	if p := u.findLocked(id); p != nil && p.connected {
		return p.status, true
	}
	return transport.GroupUp{}, false
}

// AnswerPause is the least time between two answers to a peer that says nothing new.
const AnswerPause = time.Second

// Record records a peer's status and says whether the peer is to hear of this replica, too:
// that is when it was news. How far the log of a replica goes that follows a leader is
// none: under load it is another each time, and two replicas would tell each other without
// end. Nor is a term alone. Each election has another one, and two replicas that answer
// each other would begin one with each answer.
//
// A peer on probation is answered also without news, though not at once again: it repeats
// itself because it waits for word of all others, which it may have lost with a connection
// that this node still had.
func (u *PeerStates) Record(s transport.GroupUp) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	now, p := time.Now(), u.placeLocked(s.Replica)
	before, known := p.status, p.connected
	p.status, p.connected, p.heardAt = s, true, now
	before.Term = s.Term
	if known && s.Leader != "" {
		before.LastTerm, before.LastIndex, before.Leader = s.LastTerm, s.LastIndex, s.Leader
	}
	if known && before == s && (s.Probation == 0 || now.Sub(p.answered) < AnswerPause) {
		return false
	}
	if known {
		u.campaigned = time.Time{}
	}
	p.answered = now
	return true
}

// Forget forgets a peer that is no longer connected.
func (u *PeerStates) Forget(id raft.ServerID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if p := u.findLocked(id); p != nil {
		p.connected, u.campaigned = false, time.Time{}
	}
}

// MayCampaign notes a campaign, unless the replica is still the candidate of one that can be won:
// the majority that it was begun for is there as it was. Where a thousand groups start at once
// votes take seconds, and a second campaign would throw them away, or depose who got them.
// Not so where a peer is beyond the replica's term: it may have given its vote of the next.
func (u *PeerStates) MayCampaign(term segment.Term, candidate bool) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if candidate && time.Since(u.campaigned) < MaxVoting {
		return false
	}
	u.campaigned = time.Now()
	if slices.ContainsFunc(u.peers, func(p peerState) bool { return p.connected && p.status.Term > term }) {
		u.campaigned = time.Time{}
	}
	return true
}

// ShouldCampaign decides for the replica own of a group with these members, in
// preference order: a majority is up, nobody knows a leader, and no log among
// them is longer, or equally long and preferred. A member that is expected to
// speak soon is waited for.
func (u *PeerStates) ShouldCampaign(own transport.GroupUp, members []raft.ServerID, expected func(raft.ServerID) bool) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if own.Leader != "" {
		return false
	}
	up, before := 0, true // before: members ahead of own in the order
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
			continue // it gives no vote, and does not campaign
		}
		up++
		if peer.Leader == own.Replica {
			peer.Leader = "" // it has not missed this one, which started again and does not lead
		}
		if peer.Leader != "" || Longer(peer, own) || before && !Longer(own, peer) {
			return false
		}
	}
	return !before && up > len(members)/2
}

// Longer reports that a's log is ahead of b's, as an election would judge it
// (section 5.4.1 of the Raft paper).
func Longer(a, b transport.GroupUp) bool {
	if a.LastTerm != b.LastTerm {
		return a.LastTerm > b.LastTerm
	}
	return a.LastIndex > b.LastIndex
}

// Has reports whether the replica was heard of since it was last gone.
func (u *PeerStates) Has(id raft.ServerID) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	_, ok := u.statusLocked(id)
	return ok
}

// All are the replicas that were heard of.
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

// FollowsLeader reports whether a replica follows a leader that may be one. One that is in a later
// term, and knows of no leader itself, is none any more. Raft finds that out after its
// time-out, which is long, and gives no vote until then.
func (u *PeerStates) FollowsLeader(s transport.GroupUp) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.followsLeaderLocked(s)
}

func (u *PeerStates) followsLeaderLocked(s transport.GroupUp) bool {
	leader, known := u.statusLocked(s.Leader)
	return s.Leader != "" && !(known && s.Leader != s.Replica && leader.Leader == "" && leader.Term > s.Term)
}

// Longest is the end of the longest log of all voters, of which own is one; nil unless
// all have spoken since a time and follow no leader, but for those that are silent for ever,
// and those that are in no doubt are no majority.
func (u *PeerStates) Longest(own transport.GroupUp, voters []raft.ServerID, silent func(raft.ServerID) bool, since time.Time) *LogEnd {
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
			doubtful++ // it gives no vote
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

// Present counts the other members that have spoken and are connected, and those of
// all others whose logs are in doubt, or that are silent for ever.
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
