package failover

import (
	"context"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	// minPollInterval and maxPollInterval bound the backoff between two rounds.
	minPollInterval = 50 * time.Millisecond
	maxPollInterval = 2 * time.Second
	// progressCost is how long a probe waits, for each election in flight, before it checks again which
	// have ended. Checking thousands must not take the processor from them.
	progressCost = electionCost / 10
)

// noNode stands for the node of the probe whose cause is [leaderless].
const noNode = raftutil.NoLeader

// A cause is a way in which groups lose their leader: [suspectedNode] or [leaderless].
type cause interface {
	// lasts reports whether any group may still be affected. It takes no lock of the Detector.
	lasts() bool
	// affected lists at least the groups to which the cause applies.
	affected() []affectedGroup
	// applies reports whether a replica has lost its leader in this way, and which leader a poll names.
	applies(raftutil.VoterState) (leader raft.ServerID, applies bool)
	// method is that of the poll.
	method() transport.Method
	// step is how long a candidate has before the next one campaigns, on quick and idle disks.
	step() time.Duration
	// log tells of a round that has found a majority, or has started elections.
	log(groups, agreed, elections int)
}

// A probe schedules the elections of the groups that one cause has left without a leader. In each
// round it polls their other voters, and campaigns where it is the local replica's turn.
type probe struct {
	detector *Detector
	cause    cause
	node     metadata.NodeID // the suspected one, or noNode
	wake     chan struct{}   // capacity 1: start the next round at once

	// Guarded by detector.mu.
	agreed     map[metadata.NodeID]bool      // peers that agreed on some group in the last round
	noMajority map[transport.GroupID]bool    // the groups in which too few did
	askedAt    map[metadata.NodeID]time.Time // when each peer last polled this node about node

	// Used only by the probe's goroutine.
	rounds int                              // begun so far
	polls  map[transport.GroupID]*groupPoll // the groups of this round that still lack a leader
	// turns holds the groups in which a majority agreed in this round, or the replica's own
	// election may still be in flight.
	turns map[transport.GroupID]*turn

	affected   []affectedGroup // all groups that may still lack a leader
	window     priority.Window // counts the turns
	backlogged bool            // the last round had no room for some affected groups
	rescan     bool            // a peer's poll may have named further ones
	refused    int             // how many groups of the last round had no majority
	unlogged   int             // the elections begun since the last line in the log
}

// startProbe registers a probe of a node for the caller to run. It returns nil if one is running.
func (d *Detector) startProbe(node metadata.NodeID, c cause) *probe {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.probes[node] != nil {
		return nil
	}
	q := &probe{detector: d, cause: c, node: node, wake: make(chan struct{}, 1),
		askedAt: map[metadata.NodeID]time.Time{}, turns: map[transport.GroupID]*turn{}}
	d.probes[node] = q
	return q
}

// endProbe removes a probe whose cause has ended, and reports whether it did. It checks the cause
// under the lock: if that has returned meanwhile, Run found this probe still registered and started
// no other.
func (d *Detector) endProbe(ctx context.Context, q *probe) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if ctx.Err() == nil && q.cause.lasts() {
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

// wakeProbe starts the next round of the probe of node when a peer that did not agree before polls
// about node itself. It does so only for the peer's first poll in a while. Two nodes may never
// agree, for example if each suspects the leader of a group in which the other has no vote. They
// would otherwise answer every poll with another, as fast as the network allows.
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

// hurryProbe starts the next round of the probe of node at once, if there is one.
func (d *Detector) hurryProbe(node metadata.NodeID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if q := d.probes[node]; q != nil {
		syncutil.Signal(q.wake)
	}
}

// hurryWithoutMajority is hurryProbe for a probe that a group's majority has not agreed with.
func (d *Detector) hurryWithoutMajority(node metadata.NodeID, group transport.GroupID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if q := d.probes[node]; q != nil && q.noMajority[group] {
		syncutil.Signal(q.wake)
	}
}

// run works in rounds until the cause or ctx ends.
func (q *probe) run(ctx context.Context) {
	for wait := minPollInterval; ; wait = min(2*wait, maxPollInterval) {
		q.round(ctx)
		if woken := q.pause(ctx, max(wait, time.Duration(q.inFlight())*progressCost)); woken {
			wait = minPollInterval / 2 // doubled right away
		}
		if q.detector.endProbe(ctx, q) {
			return
		}
	}
}

// round polls about each group once, and campaigns where it is this node's turn.
func (q *probe) round(ctx context.Context) {
	d := q.detector
	q.rounds++
	first := len(q.turns) == 0 && !q.backlogged
	groups := q.chooseGroups()
	if len(groups) == 0 {
		return
	}

	agreed := d.poll(ctx, q.polls, q.cause.method())
	q.publish(agreed)
	q.dropElected() // a busy peer may have taken long to respond

	slack := q.slack()
	for _, group := range groups {
		if s := q.polls[group]; s != nil {
			q.takeTurn(ctx, s, slack)
		}
	}

	// A backlog takes many rounds, of which the first and the last are logged.
	begins := first && len(q.turns) > 0
	ends := q.unlogged > 0 && !q.backlogged
	if begins || ends {
		q.cause.log(len(q.affected), len(q.turns), q.unlogged)
		q.unlogged = 0
	}
}

// takeTurn acts on the outcome of a group's poll, and campaigns if the replica's turn is due.
func (q *probe) takeTurn(ctx context.Context, s *groupPoll, slack time.Duration) {
	t := q.turns[s.Group]
	if !s.hasMajority() {
		// Keep the turn while the replica's election is in flight: the peer may just be busy.
		if t != nil && !(t.campaigns > 0 && time.Now().Before(t.due(slack))) {
			delete(q.turns, s.Group)
		}
		return
	}

	if t == nil {
		t = q.admit(s.Group)
	}
	if t == nil {
		return
	}

	// Two voters that rank the brokers differently may both be the first choice, and split the vote. So
	// the ranks count only for a replica's first campaign. All agree on the order of the voters.
	place := s.place(nil)
	if t.campaigns == 0 {
		place = s.place(q.detector.rankIn(s.Group))
	}
	t.setPlace(place, len(s.agreements))
	t.splitTerm = 0
	if s.isSplit() {
		t.splitTerm = s.Term
	}
	if time.Now().Before(t.due(slack)) {
		return
	}
	if q.campaign(ctx, s) {
		q.unlogged++
	}

	t.since = time.Now()
	t.campaigns++
	t.campaignTerm = s.Term
	t.campaignPlace, t.campaignRound = place, q.rounds
	t.place = s.place(nil)
}

// publish keeps the outcome of a round's poll for the handlers of peers' polls.
func (q *probe) publish(agreed map[metadata.NodeID]bool) {
	noMajority := map[transport.GroupID]bool{}
	for group, s := range q.polls {
		if !s.hasMajority() {
			noMajority[group] = true
		}
	}
	q.refused = len(noMajority)

	q.detector.mu.Lock()
	defer q.detector.mu.Unlock()
	q.agreed, q.noMajority = agreed, noMajority
}

// pause waits for the next round: for at most backoff, and only until the first turn is due. Turns
// move as other groups get their leaders, so it watches those meanwhile. It reports whether a
// peer's poll, or room for the backlog, ended the wait.
//
// An election that this round began gets the whole backoff. Elections that take longer than
// timing.Election would otherwise overtake each other forever.
func (q *probe) pause(ctx context.Context, backoff time.Duration) (woken bool) {
	for end := time.Now().Add(backoff); ; q.dropElected() {
		if q.backlogged && q.updateWindow() >= priority.WindowSize/2 {
			return true
		}

		wait, slack := time.Until(end), q.slack()
		for _, t := range q.turns {
			if t.campaignRound != q.rounds {
				wait = min(wait, time.Until(t.due(slack)))
			}
		}
		if wait <= 0 {
			return false
		}
		if len(q.turns) > 1 {
			wait = min(wait, max(timing.Poll, time.Duration(len(q.turns))*progressCost))
		}
		select {
		case <-ctx.Done():
			return false
		case <-q.wake:
			q.rescan = true
			return true
		case <-time.After(wait):
		}
	}
}

// inFlight returns the number of the round's groups if a majority has agreed on all of them, so
// that another poll has nothing to add for now. Otherwise it returns 0.
func (q *probe) inFlight() int {
	if len(q.turns) < len(q.polls) {
		return 0
	}
	return len(q.turns)
}

// slack returns how much longer than usual an election may take beside the others of the round. A group
// without a majority holds none.
func (q *probe) slack() time.Duration { return q.detector.slack(max(1, len(q.polls)-q.refused)) }

// dropElected forgets the groups with a turn that have a new leader by now.
func (q *probe) dropElected() {
	q.endTurns(func(group transport.GroupID) bool {
		s := q.polls[group]
		_, leader := s.candidate.Follows()
		return leader != "" && leader != s.suspect && leader != s.Leader
	})
}

// endTurns forgets the turns of the groups that have elected, and postpones those whose elections
// may have been queued behind them.
func (q *probe) endTurns(hasElected func(transport.GroupID) bool) {
	oldest := math.MaxInt
	for group, t := range q.turns {
		if hasElected(group) {
			delete(q.turns, group)
			delete(q.polls, group)
			oldest = min(oldest, t.round)
		}
	}

	now := time.Now()
	for _, t := range q.turns {
		if t.round >= oldest {
			t.lastElected = now
		}
	}
}

// campaign starts a replica's election and reports whether it did. It does not if a new leader was
// elected during the poll, or the old one is back. It blocks while maxCampaigns others have not begun.
func (q *probe) campaign(ctx context.Context, s *groupPoll) bool {
	slots := q.detector.campaigns
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return false
	}

	st, votes := s.candidate.VoterState()
	if !votes || !q.stillApplies(s, st) {
		<-slots
		return false
	}
	s.candidate.StartElection(func() { <-slots })
	return true
}

// stillApplies reports whether a replica, now in state st, lacks a leader for the reason of its poll.
func (q *probe) stillApplies(s *groupPoll, st raftutil.VoterState) bool {
	leader, applies := q.cause.applies(st)
	return applies && leader == s.suspect && q.cause.lasts()
}
