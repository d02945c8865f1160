package failover

import (
	"context"
	"maps"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// startProbe makes the inquiry about a node; nil if it is under way.
func (d *Detector) startProbe(node metadata.NodeID) *suspicionProbe {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.probes[node] != nil {
		return nil
	}
	q := &suspicionProbe{detector: d, node: node, wake: make(chan struct{}, 1), askedAt: map[metadata.NodeID]time.Time{}, turns: map[transport.GroupID]time.Time{}}
	d.probes[node] = q
	return q
}

// endProbe drops an inquiry whose node is present, and says whether it is over: a
// verdict that fell in the meantime found the inquiry here and began no other.
func (d *Detector) endProbe(ctx context.Context, q *suspicionProbe) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if ctx.Err() == nil && d.peers.Liveness(q.node) != transport.Present {
		return false
	}
	delete(d.probes, q.node)
	for group, leader := range d.suspectedLeaders {
		if raftutil.RunsOn(leader, q.node) {
			delete(d.suspectedLeaders, group)
		}
	}
	return true
}

// wakeProbe has the inquiry about a node ask a peer again that did not agree before and
// now asks itself, for the first time in a while: of two that never agree, since each
// misses the leader of a group in which the other has no vote, say, each would answer
// every question with another, as fast as the network is.
func (d *Detector) wakeProbe(node, peer metadata.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.probes[node]
	if q == nil {
		return
	}
	before, asked := q.askedAt[peer]
	q.askedAt[peer] = time.Now()
	if !q.agreed[peer] && (!asked || time.Since(before) > 2*maxPollInterval) {
		syncutil.Signal(q.wake)
	}
}

// suspicionProbe is what the detector does about one node that it misses.
type suspicionProbe struct {
	detector *Detector
	node     metadata.NodeID
	wake     chan struct{}                    // capacity 1: ask again at once
	agreed   map[metadata.NodeID]bool         // peers that agreed to something in the last round; guarded by detector.mu
	askedAt  map[metadata.NodeID]time.Time    // when peers last asked about the node; guarded by detector.mu
	turns    map[transport.GroupID]time.Time  // when the first choice campaigns (again), of groups whose majority agreed in the last round or that have stood
	polls    map[transport.GroupID]*groupPoll // of the round under way
}

// run asks until the node is heard again.
func (q *suspicionProbe) run(ctx context.Context) {
	d := q.detector
	for wait := minPollInterval; ; wait = min(2*wait, maxPollInterval) {
		next := q.round(ctx, wait)
		timer := time.NewTimer(next)
		select {
		case <-ctx.Done():
		case <-q.wake:
			wait = minPollInterval / 2 // doubled right away
		case <-timer.C:
		}
		timer.Stop()
		if (ctx.Err() != nil || d.peers.Liveness(q.node) == transport.Present) && d.endProbe(ctx, q) {
			return
		}
	}
}

// round asks about each group once and campaigns where it is this node's turn. It
// returns how long the next may wait, at most wait.
func (q *suspicionProbe) round(ctx context.Context, wait time.Duration) time.Duration {
	q.findGroups()
	if len(q.polls) == 0 {
		return wait
	}
	first := len(q.turns) == 0
	agreed := q.detector.poll(ctx, q.polls, transport.MethodSuspect)
	q.detector.mu.Lock()
	q.agreed = agreed
	q.detector.mu.Unlock()
	elections, others := 0, time.Duration(len(q.polls)-1)*electionCost+q.detector.votingTime()
	for group, s := range q.polls {
		rank, majority := s.rank()
		if !majority {
			if time.Until(q.turns[group]) <= 0 { // else it has stood, and a busy peer did not answer since
				delete(q.turns, group)
			}
			continue
		}
		if _, known := q.turns[group]; !known {
			q.turns[group] = time.Now()
		}
		turn := time.Duration(rank) * (raftutil.PeerGrace + others)
		if left := time.Until(q.turns[group].Add(turn)); left > 0 {
			wait = min(wait, left)
			continue
		}
		if q.campaign(ctx, s) {
			elections++
		}
		q.turns[group] = time.Now().Add(campaignRetry + others - turn)
	}
	if elections > 0 || first && len(q.turns) > 0 {
		q.detector.logger.Info("a broker that led groups is down", "peer", int32(q.node), "verdict", q.detector.peers.Liveness(q.node).String(),
			"groups", len(q.polls), "agreed", len(q.turns), "elections", elections)
	}
	return wait
}

// campaign has a replica campaign, if nobody was elected while we asked, and the old leader
// has not come back. It waits while many others have yet to begin.
func (q *suspicionProbe) campaign(ctx context.Context, s *groupPoll) bool {
	d := q.detector
	select {
	case d.campaigns <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	now, ok := s.candidate.VoterState()
	if !ok || !now.FollowsOnly(s.leader) || d.peers.Liveness(q.node) == transport.Present {
		<-d.campaigns
		return false
	}
	s.candidate.StartElection(func() { <-d.campaigns })
	return true
}

// findGroups finds the groups that the node leads, as far as this one knows, and those
// that have no leader since this node agreed to miss one there.
func (q *suspicionProbe) findGroups() {
	q.polls = map[transport.GroupID]*groupPoll{}
	for _, e := range q.detector.candidates(nil) {
		st, ok := e.VoterState()
		if !ok {
			continue
		}
		leader := q.detector.lastLeader(st)
		if !raftutil.RunsOn(leader, q.node) {
			continue
		}
		q.detector.rememberLeader(st.Group, leader)
		own := transport.Agreement{Group: st.Group, Replica: st.Replica, LastTerm: st.LastTerm, LastIndex: st.LastIndex}
		q.polls[st.Group] = &groupPoll{candidate: e, VoterState: st, leader: leader, agreements: []transport.Agreement{own}}
	}
	maps.DeleteFunc(q.turns, func(group transport.GroupID, _ time.Time) bool { return q.polls[group] == nil })
}
