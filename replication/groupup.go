package replication

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// "Group up" (docs/internals/failover.md#group-up). After each start of its instance a replica
// tells its peers that it is there, how far its log goes, and whether it knows a leader. Two things
// follow: calls that a leader's transport held for it go on at once, and when a majority is up and
// nobody knows a leader (a new group, a restarted cluster) the longest log campaigns, ties in
// replica order, without waiting for raft's election time-out.

// upPeers is what a partition's peers last said of themselves, for as long as
// they are connected. It is a list because it is short, and there is one for each
// partition: a map takes several times the memory.
type upPeers struct {
	mu    sync.Mutex
	peers []upPeer
	// stood is when this replica campaigned on their word; zero once one has taken it back.
	stood time.Time
}

// upPeer is one of them.
type upPeer struct {
	status    transport.GroupUp
	connected bool // what it said still counts
	heardAt   time.Time
	answered  time.Time // when heard last said that it is to be answered
}

// findLocked is the place of a peer, nil for one that never spoke.
func (u *upPeers) findLocked(id raft.ServerID) *upPeer {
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
func (u *upPeers) placeLocked(id raft.ServerID) *upPeer {
	if p := u.findLocked(id); p != nil {
		return p
	}
	node, _, _ := strings.Cut(string(id), "/")
	for i := range u.peers {
		if before, _, _ := strings.Cut(string(u.peers[i].status.Replica), "/"); before == node {
			u.peers[i] = upPeer{}
			return &u.peers[i]
		}
	}
	u.peers = append(u.peers, upPeer{})
	return &u.peers[len(u.peers)-1]
}

// statusLocked is what a peer last said, if it is connected.
func (u *upPeers) statusLocked(id raft.ServerID) (status transport.GroupUp, known bool) {
	if p := u.findLocked(id); p != nil && p.connected {
		return p.status, true
	}
	return transport.GroupUp{}, false
}

// answerPause is the least time between two answers to a peer that says nothing new.
const answerPause = time.Second

// heard records a peer's status and says whether the peer is to hear of this replica, too:
// that is when it was news. How far the log of a replica goes that follows a leader is
// none: under load it is another each time, and two replicas would tell each other without
// end. Nor is a term alone. Each election has another one, and two replicas that answer
// each other would begin one with each answer.
//
// A peer on probation is answered also without news, though not at once again: it repeats
// itself because it waits for word of all others, which it may have lost with a connection
// that this node still had.
func (u *upPeers) heard(s transport.GroupUp) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	now, p := time.Now(), u.placeLocked(s.Replica)
	before, known := p.status, p.connected
	p.status, p.connected, p.heardAt = s, true, now
	before.Term = s.Term
	if known && s.Leader != "" {
		before.LastTerm, before.LastIndex, before.Leader = s.LastTerm, s.LastIndex, s.Leader
	}
	if known && before == s && (s.Probation == 0 || now.Sub(p.answered) < answerPause) {
		return false
	}
	if known {
		u.stood = time.Time{}
	}
	p.answered = now
	return true
}

// gone forgets a peer that is no longer connected.
func (u *upPeers) gone(id raft.ServerID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if p := u.findLocked(id); p != nil {
		p.connected, u.stood = false, time.Time{}
	}
}

// mayStand notes a campaign, unless the replica is still the candidate of one that can be won:
// the majority that it was begun for is there as it was. Where a thousand groups start at once
// votes take seconds, and a second campaign would throw them away, or depose who got them.
// Not so where a peer is beyond the replica's term: it may have given its vote of the next.
func (u *upPeers) mayStand(term segment.Term, candidate bool) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if candidate && time.Since(u.stood) < maxVoting {
		return false
	}
	u.stood = time.Now()
	if slices.ContainsFunc(u.peers, func(p upPeer) bool { return p.connected && p.status.Term > term }) {
		u.stood = time.Time{}
	}
	return true
}

// shouldCampaign decides for the replica own of a group with these members, in
// preference order: a majority is up, nobody knows a leader, and no log among
// them is longer, or equally long and preferred. A member that is expected to
// speak soon is waited for.
func (u *upPeers) shouldCampaign(own transport.GroupUp, members []raft.ServerID, expected func(raft.ServerID) bool) bool {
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
		if peer.Leader != "" || longer(peer, own) || before && !longer(own, peer) {
			return false
		}
	}
	return !before && up > len(members)/2
}

// longer reports that a's log is ahead of b's, as an election would judge it
// (section 5.4.1 of the Raft paper).
func longer(a, b transport.GroupUp) bool {
	if a.LastTerm != b.LastTerm {
		return a.LastTerm > b.LastTerm
	}
	return a.LastIndex > b.LastIndex
}

// status is this replica's own line, absent while it has no instance.
func (p *Partition) status() (transport.GroupUp, bool) {
	in := p.current()
	if in == nil {
		return transport.GroupUp{}, false
	}
	_, leader := in.raft.LeaderWithID()
	if leader == p.local && in.hasResigned() {
		leader = "" // raft does not hear of another while it waits for the disk
	}
	return transport.GroupUp{
		Group:     p.group,
		Replica:   p.local,
		LastTerm:  p.Log().LastTerm(),
		LastIndex: p.Log().LastIndex(),
		Term:      segment.Term(in.raft.CurrentTerm()),
		Leader:    leader,
		Probation: p.probation.doubt(),
		Withholds: p.probation.withholds(),
	}, true
}

// peerUp takes a peer's status and campaigns if it is this replica's turn. True
// says that the peer should hear of this replica too.
func (p *Partition) peerUp(s transport.GroupUp) bool {
	answer := p.peers.heard(s)
	p.probation.hear(s)
	p.relieve(s)
	p.campaignIfFirst(p.connected)
	return answer
}

const (
	// campaignTimeout bounds how long raft may take to begin an election.
	campaignTimeout = 5 * time.Second
	// secondChoice is how long replicas on connected nodes are waited for before
	// those that spoke decide without them.
	secondChoice = 300 * time.Millisecond
	// firstChoice is how long a group that was never led waits for its preferred replica.
	firstChoice = 2 * time.Second
)

// standForElection campaigns now if it is this replica's turn, and looks once
// more when connected peers had their time to speak.
func (p *Partition) standForElection() {
	p.campaignIfFirst(p.connected)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	p.restarts.Go(func() {
		select {
		case <-p.stop:
		case <-time.After(p.timeToSpeak()):
			p.campaignIfFirst(func(raft.ServerID) bool { return false })
		}
	})
}

// timeToSpeak is how long connected peers have. Brokers that make a thousand replicas are
// a second apart; whoever stood in for the preferred one would meet its campaign, and one of the
// two could depose the other without being elected.
func (p *Partition) timeToSpeak() time.Duration {
	if members := p.members(); p.Log().LastIndex() == 1 && len(members) > 0 && members[0] != p.local {
		return firstChoice
	}
	return secondChoice
}

// connected reports whether a replica's node is there, so that the replica will
// say "group up" as soon as it runs.
func (p *Partition) connected(id raft.ServerID) bool {
	node, _, err := transport.ParseServerID(id)
	return err == nil && p.up(node) && !p.silent(id)
}

// silent reports whether a replica is lost, so that it never says anything again.
func (p *Partition) silent(id raft.ServerID) bool {
	node, incarnation, err := transport.ParseServerID(id)
	return err == nil && p.isLost(metadata.Replica{Node: node, Incarnation: incarnation})
}

// campaignIfFirst starts an election at once if this replica is the one to win
// it. A single voter is always the one. It does not wait for raft, whose main
// goroutine may sit in a slow sync for as long as campaignTimeout: the callers go
// through many groups, of which one must not hold up the others.
func (p *Partition) campaignIfFirst(expected func(raft.ServerID) bool) {
	own, running := p.status()
	in := p.current()
	if !running || in == nil || !p.peers.shouldCampaign(own, p.members(), expected) {
		return
	}
	if p.peers.mayStand(own.Term, in.raft.State() == raft.Candidate) {
		p.startCampaign(in, func() {})
	}
}

// startCampaign asks raft for an election, unless it has been asked and has not
// begun, and returns at once. ended is called when raft has begun, or will not; it is
// not called where false is returned.
func (p *Partition) startCampaign(in *instance, ended func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.retired || p.campaigning {
		return false // raft has been asked, or nobody is there to ask
	}
	p.campaigning = true
	p.restarts.Go(func() {
		defer ended()
		p.campaign(in)
	})
	return true
}

// campaign asks raft for an election. One at a time runs for each replica; Close
// ends it with the instance's facade, and joins it.
func (p *Partition) campaign(in *instance) {
	defer func() {
		p.mu.Lock()
		p.campaigning = false
		p.mu.Unlock()
	}()
	ctx, cancel := context.WithTimeout(context.Background(), campaignTimeout)
	defer cancel()
	if err := in.facade.Campaign(ctx); err != nil {
		p.logger.Debug("no election started", "topic", p.topic, "partition", p.group.Partition, "err", err)
	}
}

// members are the raft ids of all replicas that vote, in preference order.
func (p *Partition) members() []raft.ServerID {
	return serverIDs(p.voters())
}
