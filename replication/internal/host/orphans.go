package host

import (
	"fmt"
	"maps"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/rpccode"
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
	// orphanInterval is how often replicas are looked at; that costs a few locks each.
	orphanInterval = 250 * time.Millisecond
	// orphanPatience is how long an election may take. Each that is under way at the
	// same time adds electionCost, and each that came to nothing doubles it, since the
	// disks may be slow: who interrupts every election never has a leader.
	orphanPatience = raftutil.ElectionPatience
	// electionSyncs is how many times a disk makes a vote durable in an election, one after
	// the other: candidate and voters each store a term and a vote, and each of these may
	// have to wait for what others store. Where a sync takes 200 ms, no election is over
	// within a second, and who stood in its way then would stand in the way of the next.
	electionSyncs = 8
	// maxPatience bounds the doubling.
	maxPatience = 8
	// maxAdopted bounds the groups that a node asks about at once. Where hundreds have
	// lost their leaders, the disks or processors cannot keep up, and as many elections
	// at once would all take too long again.
	maxAdopted = 32
)

// orphan is a group that seems to have no leader.
type orphan struct {
	elector elector
	next    time.Time     // when the others are asked
	agreed  time.Time     // when a majority first agreed, since the last election
	tries   time.Duration // factor of the patience
	alone   bool          // no majority agreed when the others were asked last
}

// watchOrphans works until the context ends. A network that has changed is a reason to
// ask again at once.
func (d *detector) watchOrphans() {
	changed := make(chan struct{}, 1)
	defer d.network.WatchPeers(changed)()
	d.network.Handle(transport.MethodLeaderless, d.handleLeaderless)
	defer d.network.Handle(transport.MethodLeaderless, nil)
	tick := time.NewTicker(orphanInterval)
	defer tick.Stop()
	orphans := map[transport.GroupID]*orphan{}
	for {
		select {
		case <-d.ctx.Done():
			return
		case <-changed:
			for _, o := range orphans {
				if o.alone {
					o.next = time.Now()
				}
			}
		case <-tick.C:
			d.findOrphans(orphans)
			d.adopt(orphans)
		}
	}
}

// denial is a node that has said of its own replica of a group that it does not lead, in a
// term or any before. Each speaks for itself: what another says later takes nothing back.
type denial struct {
	group transport.GroupID
	node  metadata.NodeID
}

// deny notes what a node said.
func (d *detector) deny(group transport.GroupID, by metadata.NodeID, term segment.Term) {
	d.mu.Lock()
	defer d.mu.Unlock()
	said := denial{group, by}
	d.denied[said] = max(d.denied[said], term)
}

// led reports whether a replica knows of a leader that may be one.
func (d *detector) led(st raftutil.VoterState) bool {
	node, _, err := transport.ParseServerID(st.Leader)
	if err != nil {
		return false // it knows of none
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	term, denied := d.denied[denial{st.Group, node}]
	return !denied || st.Term > term
}

// disowned are the replicas whose leader was denied; what was said is forgotten once
// there is another, or a later term.
func (d *detector) disowned() []elector {
	d.mu.Lock()
	denied := maps.Clone(d.denied)
	d.mu.Unlock()
	var alone []elector
	for said, term := range denied {
		found := false
		for _, e := range d.electors(&said.group) {
			if st, ok := e.VoterState(); ok && raftutil.RunsOn(st.Leader, said.node) && !d.led(st) {
				alone, found = append(alone, e), true
			}
		}
		if !found {
			d.mu.Lock()
			if d.denied[said] == term { // else it has said more since
				delete(d.denied, said)
			}
			d.mu.Unlock()
		}
	}
	return alone
}

// findOrphans brings the list in line with what replicas know.
func (d *detector) findOrphans(orphans map[transport.GroupID]*orphan) {
	now, found := time.Now(), map[transport.GroupID]elector{}
	for _, e := range d.electors(nil) {
		if group, alone := e.Leaderless(); alone {
			found[group] = e
		}
	}
	for _, e := range d.disowned() {
		if st, ok := e.VoterState(); ok {
			found[st.Group] = e
		}
	}
	maps.DeleteFunc(orphans, func(group transport.GroupID, _ *orphan) bool { return found[group] == nil })
	for group, e := range found {
		if orphans[group] == nil {
			orphans[group] = &orphan{tries: 1, next: now.Add(d.patience(1, len(found)))}
		}
		orphans[group].elector = e
	}
}

// voting is how long the disks need for the votes of an election.
func (d *detector) voting() time.Duration { return min(electionSyncs*d.pace(), raftutil.MaxVoting) }

// patience is how long an election may take that begins with others.
func (d *detector) patience(tries time.Duration, elections int) time.Duration {
	return tries*(orphanPatience+d.voting()) + time.Duration(elections-1)*electionCost
}

// adopt asks about the orphans whose time has come, and has those campaign whose turn
// it is.
func (d *detector) adopt(orphans map[transport.GroupID]*orphan) {
	now, asked := time.Now(), map[transport.GroupID]*suspected{}
	for group, o := range orphans {
		if now.Before(o.next) || len(asked) == maxAdopted {
			continue
		}
		st, ok := o.elector.VoterState()
		if !ok || d.led(st) {
			delete(orphans, group) // it has no vote, or a leader by now
			continue
		}
		if last, _, err := transport.ParseServerID(d.missing(st)); err == nil && d.network.Verdict(last) != transport.Present {
			continue // the inquiry about that node asks
		}
		own := transport.Agreement{Group: group, Replica: st.Replica, LastTerm: st.LastTerm, LastIndex: st.LastIndex}
		asked[group] = &suspected{elector: o.elector, VoterState: st, choices: []transport.Agreement{own}}
	}
	if len(asked) == 0 {
		return
	}
	d.ask(asked, transport.MethodLeaderless)
	elections := 0
	for group, s := range asked {
		if d.adoptOne(orphans[group], s, len(asked)) {
			elections++
		}
	}
	if elections > 0 {
		d.logger.Info("groups had no leader", "groups", len(asked), "elections", elections)
	}
}

// adoptOne has a replica campaign if a majority agrees and it is its turn. Those that
// agree take turns.
func (d *detector) adoptOne(o *orphan, s *suspected, others int) bool {
	rank, majority := s.rank()
	if majority && o.alone { // the doubling was for questions in vain, not for elections that failed
		o.tries = 1
	}
	now, wait := time.Now(), d.patience(o.tries, others)
	o.alone = !majority
	if majority && o.agreed.IsZero() {
		o.agreed = now
	}
	if turn := o.agreed.Add(time.Duration(rank) * wait); majority && now.Before(turn) {
		o.next = turn
		return false
	}
	o.agreed, o.next, o.tries = time.Time{}, now.Add(wait), min(2*o.tries, maxPatience)
	if !majority {
		return false
	}
	o.next = now.Add(time.Duration(len(s.choices)) * wait)
	select {
	case d.campaigns <- struct{}{}:
	case <-d.ctx.Done():
		return false
	}
	if st, ok := s.elector.VoterState(); !ok || d.led(st) {
		<-d.campaigns
		return false
	}
	s.elector.StartElection(func() { <-d.campaigns })
	return true
}

// handleLeaderless answers a peer whose replicas know of no leader.
func (d *detector) handleLeaderless(r *transport.Request) {
	d.answer(r, func(from metadata.NodeID, _ transport.Suspicion, st raftutil.VoterState) bool {
		return !d.led(st) || st.Leader != st.Replica && raftutil.RunsOn(st.Leader, from)
	})
}

// answer gives a peer the agreements of this node's replicas with a vote. One that is
// no broker of this cluster, as far as is known here, has no replica that could follow
// anybody; and what is remembered of who asked stays as small as the cluster.
func (d *detector) answer(r *transport.Request, agrees func(from metadata.NodeID, s transport.Suspicion, st raftutil.VoterState) bool) {
	if _, known := d.network.Status(r.Peer.Node); !known || r.Peer.Cluster == "" {
		r.ReplyError(&transport.RemoteError{Code: rpccode.UnknownBroker, Message: fmt.Sprintf("node %d is no broker that is known here", r.Peer.Node)})
		return
	}
	suspicions, err := transport.DecodeSuspicions(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	agreed := make([]transport.Agreement, 0, len(suspicions))
	for _, s := range suspicions {
		for _, e := range d.electors(&s.Group) {
			if st, ok := e.VoterState(); ok && agrees(r.Peer.Node, s, st) {
				agreed = append(agreed, transport.Agreement{Group: s.Group, Replica: st.Replica, LastTerm: st.LastTerm, LastIndex: st.LastIndex})
			}
		}
	}
	r.Reply(transport.EncodeAgreements(agreed))
}
