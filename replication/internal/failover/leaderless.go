package failover

import (
	"context"
	"maps"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// A group can lose its leader though no node is down: an election was split, or its
// requests for votes were lost; a leader heard nothing from its majority for a moment,
// or was deposed by somebody who was not elected; its process ended and was back before
// anybody missed it. Raft's own time-outs see to all of that, and are long, because
// every group pays for them all the time. So whoever has a replica that has known of no
// leader for a second asks the other voters, as the failure detector does about a node
// that is down:
//
//	"no leader of group" of up to 4,096 a message <──> "nor do I know one; my log ends at (term, index)"
//
// A majority that agrees lets the longest log stand, and the others after it, in the
// detector's order. There is less hurry: nobody interrupts an election before it had a
// second. A replica that hears a leader
// never agrees, so that nobody is deposed because one link is broken. One that follows
// a leader may be mistaken, for as long as raft's time-out; it agrees where that is
// certain: the question comes from the leader's own node, which would not ask, or that
// node said that the replica no longer leads in this term (a term is led once). Groups
// whose leader was on a node that is missed are the detector's.

const (
	// scanInterval is how often replicas are looked at; that costs a few locks each.
	scanInterval = 250 * time.Millisecond
	// electionTimeout is how long an election may take. Each that is under way at the
	// same time adds electionCost, and each that came to nothing doubles it, since the
	// disks may be slow: who interrupts every election never has a leader.
	electionTimeout = raftutil.LeaderlessTimeout
	// electionSyncs is how many times a disk makes a vote durable in an election, one after
	// the other: candidate and voters each store a term and a vote, and each of these may
	// have to wait for what others store. Where a sync takes 200 ms, no election is over
	// within a second, and who stood in its way then would stand in the way of the next.
	electionSyncs = 8
	// maxBackoff bounds the doubling.
	maxBackoff = 8
	// maxLeaderlessPolls bounds the groups that a node asks about at once. Where hundreds have
	// lost their leaders, the disks or processors cannot keep up, and as many elections
	// at once would all take too long again.
	maxLeaderlessPolls = 32
)

// leaderlessGroup is a group that seems to have no leader.
type leaderlessGroup struct {
	candidate  Candidate
	next       time.Time     // when the others are asked
	agreed     time.Time     // when a majority first agreed, since the last election
	backoff    time.Duration // factor of the patience
	noMajority bool          // no majority agreed when the others were asked last
}

// watchLeaderless works until the context ends. A network that has changed is a reason to
// ask again at once.
func (d *Detector) watchLeaderless(ctx context.Context) {
	changed := make(chan struct{}, 1)
	defer d.peers.WatchPeers(changed)()
	d.peers.Handle(transport.MethodLeaderless, d.handleLeaderless)
	defer d.peers.Handle(transport.MethodLeaderless, nil)
	tick := time.NewTicker(scanInterval)
	defer tick.Stop()
	groups := map[transport.GroupID]*leaderlessGroup{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
			for _, o := range groups {
				if o.noMajority {
					o.next = time.Now()
				}
			}
		case <-tick.C:
			d.findLeaderless(groups)
			d.electLeaderless(ctx, groups)
		}
	}
}

// notLeaderReply is a node that has said of its own replica of a group that it does not lead, in a
// term or any before. Each speaks for itself: what another says later takes nothing back.
type notLeaderReply struct {
	group transport.GroupID
	node  metadata.NodeID
}

// NotLeader notes what a node said.
func (d *Detector) NotLeader(group transport.GroupID, by metadata.NodeID, term segment.Term) {
	d.mu.Lock()
	defer d.mu.Unlock()
	said := notLeaderReply{group, by}
	d.notLeaders[said] = max(d.notLeaders[said], term)
}

// hasLeader reports whether a replica knows of a leader that may be one.
func (d *Detector) hasLeader(st raftutil.VoterState) bool {
	node, _, err := transport.ParseServerID(st.Leader)
	if err != nil {
		return false // it knows of none
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	term, denied := d.notLeaders[notLeaderReply{st.Group, node}]
	return !denied || st.Term > term
}

// followingNonLeaders are the replicas whose leader was denied; what was said is forgotten once
// there is another, or a later term.
func (d *Detector) followingNonLeaders() []Candidate {
	d.mu.Lock()
	denied := maps.Clone(d.notLeaders)
	d.mu.Unlock()
	var alone []Candidate
	for said, term := range denied {
		found := false
		for _, e := range d.candidates(&said.group) {
			if st, ok := e.VoterState(); ok && raftutil.RunsOn(st.Leader, said.node) && !d.hasLeader(st) {
				alone, found = append(alone, e), true
			}
		}
		if !found {
			d.mu.Lock()
			if d.notLeaders[said] == term { // else it has said more since
				delete(d.notLeaders, said)
			}
			d.mu.Unlock()
		}
	}
	return alone
}

// findLeaderless brings the list in line with what replicas know.
func (d *Detector) findLeaderless(groups map[transport.GroupID]*leaderlessGroup) {
	now, found := time.Now(), map[transport.GroupID]Candidate{}
	for _, e := range d.candidates(nil) {
		if group, alone := e.Leaderless(); alone {
			found[group] = e
		}
	}
	for _, e := range d.followingNonLeaders() {
		if st, ok := e.VoterState(); ok {
			found[st.Group] = e
		}
	}
	maps.DeleteFunc(groups, func(group transport.GroupID, _ *leaderlessGroup) bool { return found[group] == nil })
	for group, e := range found {
		if groups[group] == nil {
			groups[group] = &leaderlessGroup{backoff: 1, next: now.Add(d.timeout(1, len(found)))}
		}
		groups[group].candidate = e
	}
}

// votingTime is how long the disks need for the votes of an election.
func (d *Detector) votingTime() time.Duration {
	return min(electionSyncs*d.voteLatency(), raftutil.MaxElectionTime)
}

// timeout is how long an election may take that begins with others.
func (d *Detector) timeout(tries time.Duration, elections int) time.Duration {
	return tries*(electionTimeout+d.votingTime()) + time.Duration(elections-1)*electionCost
}

// electLeaderless asks about the groups whose time has come, and has those campaign whose turn
// it is.
func (d *Detector) electLeaderless(ctx context.Context, groups map[transport.GroupID]*leaderlessGroup) {
	now, asked := time.Now(), map[transport.GroupID]*groupPoll{}
	for group, o := range groups {
		if now.Before(o.next) || len(asked) == maxLeaderlessPolls {
			continue
		}
		st, ok := o.candidate.VoterState()
		if !ok || d.hasLeader(st) {
			delete(groups, group) // it has no vote, or a leader by now
			continue
		}
		if last, _, err := transport.ParseServerID(d.lastLeader(st)); err == nil && d.peers.Liveness(last) != transport.Present {
			continue // the inquiry about that node asks
		}
		own := transport.Agreement{Group: group, Replica: st.Replica, LastTerm: st.LastTerm, LastIndex: st.LastIndex}
		asked[group] = &groupPoll{candidate: o.candidate, VoterState: st, agreements: []transport.Agreement{own}}
	}
	if len(asked) == 0 {
		return
	}
	d.poll(ctx, asked, transport.MethodLeaderless)
	elections := 0
	for group, s := range asked {
		if d.electOne(ctx, groups[group], s, len(asked)) {
			elections++
		}
	}
	if elections > 0 {
		d.logger.Info("groups had no leader", "groups", len(asked), "elections", elections)
	}
}

// electOne has a replica campaign if a majority agrees and it is its turn. Those that
// agree take turns.
func (d *Detector) electOne(ctx context.Context, o *leaderlessGroup, s *groupPoll, others int) bool {
	rank, majority := s.rank()
	if majority && o.noMajority { // the doubling was for questions in vain, not for elections that failed
		o.backoff = 1
	}
	now, wait := time.Now(), d.timeout(o.backoff, others)
	o.noMajority = !majority
	if majority && o.agreed.IsZero() {
		o.agreed = now
	}
	if turn := o.agreed.Add(time.Duration(rank) * wait); majority && now.Before(turn) {
		o.next = turn
		return false
	}
	o.agreed, o.next, o.backoff = time.Time{}, now.Add(wait), min(2*o.backoff, maxBackoff)
	if !majority {
		return false
	}
	o.next = now.Add(time.Duration(len(s.agreements)) * wait)
	select {
	case d.campaigns <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	if st, ok := s.candidate.VoterState(); !ok || d.hasLeader(st) {
		<-d.campaigns
		return false
	}
	s.candidate.StartElection(func() { <-d.campaigns })
	return true
}

// handleLeaderless answers a peer whose replicas know of no leader.
func (d *Detector) handleLeaderless(r *transport.Request) {
	d.respond(r, func(from metadata.NodeID, _ transport.Suspicion, st raftutil.VoterState) bool {
		return !d.hasLeader(st) || st.Leader != st.Replica && raftutil.RunsOn(st.Leader, from)
	})
}
