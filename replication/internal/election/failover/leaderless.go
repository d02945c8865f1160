package failover

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// scanInterval is how often the detector looks for replicas without a leader.
const scanInterval = 250 * time.Millisecond

// leaderless is the cause of the groups that have had no leader for a while, although no node is down.
type leaderless struct {
	detector *Detector
	// overdue are the groups that have had their time to elect by other means.
	overdue atomic.Pointer[[]affectedGroup]

	// Used only by scan.
	groups  map[transport.GroupID]*leaderlessGroup
	updated time.Time
}

// A leaderlessGroup is one whose local replica knows no leader.
type leaderlessGroup struct {
	candidate  Candidate
	since      time.Time
	concurrent int // how many groups had no leader at that time
	overdue    bool
}

func newLeaderless(d *Detector) *leaderless {
	l := &leaderless{detector: d, groups: map[transport.GroupID]*leaderlessGroup{}}
	l.overdue.Store(&[]affectedGroup{})
	return l
}

func (*leaderless) method() transport.Method { return transport.MethodLeaderless }

// step is long, because the voters may have lost their leader up to a second apart.
func (*leaderless) step() time.Duration { return timing.Election }

func (l *leaderless) lasts() bool { return len(*l.overdue.Load()) > 0 }

func (l *leaderless) affected() []affectedGroup { return slices.Clone(*l.overdue.Load()) }

// applies is true of a replica without a leader, unless the probe of a dead node handles its group.
func (l *leaderless) applies(st raftutil.VoterState) (raft.ServerID, bool) {
	d := l.detector
	last, _, err := raftgroup.ParseServerID(d.lastLeader(st))
	lostWithNode := err == nil && d.peers.Liveness(last) != transport.Present
	return "", !d.hasLeader(st) && !lostWithNode
}

func (l *leaderless) log(groups, _, elections int) {
	if elections > 0 {
		l.detector.logger.Info("groups had no leader", "groups", groups, "elections", elections)
	}
}

// update adds the groups that have lost their leader, and removes those that have one.
func (l *leaderless) update() {
	found := l.detector.findLeaderless()
	l.updated = time.Now()
	maps.DeleteFunc(l.groups, func(group transport.GroupID, _ *leaderlessGroup) bool { return found[group] == nil })

	for group, c := range found {
		if l.groups[group] == nil {
			l.groups[group] = &leaderlessGroup{since: l.updated, concurrent: len(found)}
		}
		l.groups[group].candidate = c
	}
}

// scan finds the groups without a leader, and reports whether any has become overdue.
func (l *leaderless) scan() (more bool) {
	// Looking at thousands of replicas must not take the processor from their elections.
	if time.Since(l.updated) >= time.Duration(len(l.groups))*progressCost {
		l.update()
	}

	d := l.detector
	urgent := 0
	for group := range l.groups {
		if d.order.Urgent(group) {
			urgent++
		}
	}

	var overdue []affectedGroup
	for group, g := range l.groups {
		// An election that is under way may be queued behind others, but an urgent one only behind its like.
		elections := g.concurrent
		if d.order.Urgent(group) {
			elections = min(elections, urgent)
		}

		if !g.overdue && time.Since(g.since) >= l.step()+d.slack(elections) {
			g.overdue = true
			more = true
		}
		if g.overdue {
			overdue = append(overdue, affectedGroup{group, g.candidate})
		}
	}
	l.overdue.Store(&overdue)
	return more
}

// findLeaderless returns the replicas that know no leader, or follow one that no longer leads.
func (d *Detector) findLeaderless() map[transport.GroupID]Candidate {
	found := map[transport.GroupID]Candidate{}
	for _, c := range d.mayLackLeader() {
		if group, lacksLeader := c.Leaderless(); lacksLeader {
			found[group] = c
		}
	}

	d.findReplacedLeaders()
	for _, c := range d.followingNonLeaders() {
		group, _ := c.Follows()
		found[group] = c
	}
	return found
}

// handleLeaderless responds to a peer whose replicas know no leader.
func (d *Detector) handleLeaderless(r *transport.Request) {
	wakeOwnProbe := sync.OnceFunc(func() { d.wakeProbe(noNode, r.Peer.Node) })
	d.respond(r, func(from metadata.NodeID, _ raftgroup.Suspicion, st raftutil.VoterState) bool {
		wakeOwnProbe()

		// The peer may have restarted, and does not know whom to suspect until a probe polls it.
		if last, _, err := raftgroup.ParseServerID(d.lastLeader(st)); err == nil {
			d.hurryWithoutMajority(last, st.Group)
		}
		return !d.hasLeader(st) || polledByLeader(st, from)
	})
}
