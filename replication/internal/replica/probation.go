package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
)

// Probation (docs/internals/repair.md#probation). Entries may be missing at the end of this
// replica's log that it acknowledged, and that were committed because of it. Its vote could then
// elect a leader without them. There are two kinds:
//
//   - soft: the end was cut where a torn write, which nobody was promised, and a rotten
//     disk cannot be told apart (segment/classify.go). Most likely nothing is missing.
//   - hard: the machine went down while appends were not synced
//     (millrace.durability=replicated), or the log is shorter than it is known to have been
//     (ends.go, log.Unopened). The end is surely lost.
//
// Such a replica takes entries, and acknowledges those that it really holds, but gives
// no vote and asks for none, until one of these has happened:
//
//  1. A leader has brought it up to date. One of a term that began after the damage has
//     when it has brought it to a commit index of that leader's own term. Such a leader was elected without this replica's
//     vote, so it holds every committed entry; all of them are below the entry of its
//     own term, up to which this replica's log now equals the leader's. The doubt is
//     over.
//  2. The voters that are not in doubt are no majority: nobody else could ever elect a
//     leader. On soft probation it votes, in doubt as it is, when a majority of all is
//     present and 10 s have brought no leader. On hard probation it votes when all
//     voters are present, and only for a log that is as long as the longest of them.
//     Who then votes or leads logs it as a possible loss. A voter in whose place the
//     metadata has put another replica is not waited for: it never speaks again.
//     Nor, on soft probation, is one whose broker says that it is lost with its log: it is
//     replaced only under a leader (package manager), so that each would wait for the other. One
//     that has only lost its votes or its manifest may hold the last copy of an entry,
//     which an operator can save. So may a voter that the others could outvote.
//  3. An operator who knows what is not coming back recovers the partition (package recovery).
//
// What 2 can lose on hard probation is what no voter has any more. Let an entry have been
// committed, and a candidate without it be elected. Of the majority that had acknowledged
// the entry, one has voted for that candidate, so it had lost the entry, and it is on hard
// probation since the start after. It has heard from every voter how far its log goes,
// since then and since it knew a leader last: a log grows while there is one. A log that
// held the entry was at least as long as one that ends with it, and
// by the log matching property (section 5.3 of the Raft paper) every log that is as long
// as that holds it, too; so the vote was for such a log, or nobody had the entry.
// Configurations are always synced, so that it knows who the voters are.
//
// Why the term must be a later one: a leader that was in office when the damage
// happened goes on counting the entries that this replica acknowledged before (raft
// never lowers what it believes a follower to hold). It might tell a commit index of
// its own term below them while they are committed by that belief alone, and the vote
// would come back without them. So such a leader hands its leadership over as soon as
// a replica on probation says "group up" (relieve): that is a matter of milliseconds,
// and the next leader believes only what it is told.
//
// Where nobody can take over, that leader ends the doubt itself, when this replica has
// everything up to an entry N that was the last of the leader's log at some time after this
// process began (leaderLogEnd). What it had acknowledged to that leader, in this term, is below
// N, since a leader's log only grows. So what the leader believes has come true. What leaders
// of earlier terms had committed is in its log, as in every leader's, and below N too. Until
// then this replica gives no vote, whatever is committed by that belief, and a commit index
// of the term says nothing: it may lie anywhere below N.

const (
	// probationInterval is the pause between two looks at whether it may end.
	probationInterval = 100 * time.Millisecond
	// LeaderlessLimit is how long a majority is present without a leader before a
	// replica on probation votes all the same.
	LeaderlessLimit = 10 * time.Second
	// probationReminder is how often the leader is told once more that this replica
	// waits for another term.
	probationReminder = 5 * time.Second
)

// probation is what a replica knows of its own doubt.
type probation struct {
	// since is 0 without doubt, else the last term whose leaders may have been told
	// more than the log now holds.
	since atomic.Uint64
	// hard: the end is surely lost. It does not change while there is doubt.
	hard atomic.Bool
	// waived: it votes all the same, because nobody else can.
	waived atomic.Bool
	// longest is the longest log of all voters, while all are present and nobody else can
	// elect a leader: on hard probation it votes for that one.
	longest atomic.Pointer[raftutil.LogEnd]
	// led is when a leader was known last; runProbation's alone.
	led time.Time
	// lost are the voters that were lost when their brokers were asked last; runProbation's alone.
	lost []raft.ServerID
	// leaderEnd is what the leader in office said of its log.
	leaderEnd struct {
		sync.Mutex
		leaderLogEnd
	}
}

// leaderLogEnd is how far a leader's log goes, by what it said in one term since this process
// began. A single word may have been on its way since before. Of two that follow each other
// one is younger: a leader says the next when this one was answered, or had its time.
type leaderLogEnd struct {
	leader  raft.ServerID
	term    segment.Term
	last    segment.Index // the highest
	reports int
}

// observe notes what a replica says of itself, if it leads.
func (w *leaderLogEnd) observe(s transport.GroupUp) {
	if s.Leader != s.Replica || s.Term < w.term {
		return
	}
	if s.Term != w.term || s.Replica != w.leader {
		*w = leaderLogEnd{leader: s.Replica, term: s.Term}
	}
	w.reports++
	w.last = max(w.last, s.LastIndex)
}

// reached reports whether a replica that has everything up to an entry of the leader's log has
// all that this leader may believe it to have.
func (w *leaderLogEnd) reached(leader raft.ServerID, term segment.Term, commit segment.Index) bool {
	return w.reports >= 2 && w.leader == leader && w.term == term && commit >= w.last
}

// observe notes the word of a leader, as long as there is doubt.
func (b *probation) observe(s transport.GroupUp) {
	if b.doubtTerm() == 0 {
		return
	}
	b.leaderEnd.Lock()
	defer b.leaderEnd.Unlock()
	b.leaderEnd.observe(s)
}

func (b *probation) doubtTerm() segment.Term { return segment.Term(b.since.Load()) }

// withholds reports whether the replica gives no votes.
func (b *probation) withholds() bool {
	return b.since.Load() != 0 && !b.waived.Load() && b.longest.Load() == nil
}

// applyTo tells a facade what votes it may carry.
func (b *probation) applyTo(f *transport.GroupTransport) {
	end := b.longest.Load()
	switch {
	case b.since.Load() == 0 || b.waived.Load():
		f.WithholdVotes(false)
	case end != nil:
		f.VoteFrom(end.Term, end.Index)
	default:
		f.WithholdVotes(true)
	}
}

// beginProbation puts a replica whose end is in doubt on probation, before its first
// instance. The term is durable before anything is acknowledged in it, so no leader
// of a later one was told anything by the log as it was.
func (p *Replica) beginProbation() error {
	recovery := p.Log().Recovery()
	if !recovery.Uncertain && !recovery.Lost {
		return nil
	}
	term, err := p.config.Stable.GetUint64(votes.KeyCurrentTerm)
	if err != nil && !errors.Is(err, votes.ErrNotFound) {
		return fmt.Errorf("term of a replica on probation: %w", err)
	}
	p.probation.hard.Store(recovery.Lost)
	p.probation.since.Store(max(1, term, uint64(p.Log().LastTerm())))
	why := "the end of its log was cut, and may have been acknowledged"
	if recovery.Lost {
		why = "the machine went down or the volume was detached before the end of its log was synced, or the disk has lost it"
	}
	p.config.Logger.Warn("replica gives no votes until a leader has brought it up to date: "+why,
		"topic", p.config.Topic, "partition", p.config.Group.Partition, "dir", p.Log().Dir(), "bytes", recovery.CutBytes, "term", term)
	return nil
}

// runProbation looks after the replica until its probation is over.
func (p *Replica) runProbation() {
	tick := time.NewTicker(probationInterval)
	defer tick.Stop()
	var leaderless, reminded time.Time
	led := false // a moment ago
	for {
		var now time.Time
		select {
		case <-p.stop:
			return
		case now = <-tick.C:
		}
		in := p.current()
		switch {
		case in == nil:
			continue
		case p.endProbation(in):
			p.config.Restarted(p) // the others count on its vote now
			return
		case p.probation.waived.Load():
		case p.probation.hard.Load():
			leads, before := p.noteLeader(), led
			led = leads
			if p.followLongest(in) || before && !leads { // what the others said may be too old
				reminded = time.Time{}
			}
		case !p.cannotElectWithout(in):
			leaderless = time.Time{}
		case leaderless.IsZero():
			leaderless = now
		case now.Sub(leaderless) >= LeaderlessLimit:
			if p.probation.lost = p.lostVoters(in); p.cannotElectWithout(in) { // not on an old answer
				p.waiveProbation(in)
			}
			reminded = time.Time{}
		}
		if now.Sub(reminded) >= probationReminder {
			reminded = now
			p.config.Restarted(p)
			p.probation.lost = p.lostVoters(in)
		}
	}
}

// endProbation ends the doubt once the log is certain to be the group's: another leader
// made it so, or it leads itself, with what it has.
func (p *Replica) endProbation(in *instance) bool {
	own := p.Leadership()
	term, brought := p.caughtUpByLeader(in)
	leads := own.Ready && own.Term > p.probation.doubtTerm()
	if !brought && !leads {
		return false
	}
	if err := p.Log().SettleEnd(); err != nil {
		if fatal := new(log.FatalError); errors.As(err, &fatal) {
			p.config.Fatal(err)
		}
		p.config.Logger.Warn("replica stays on probation", "topic", p.config.Topic, "partition", p.config.Group.Partition, "err", err)
		return false
	}
	if leads {
		p.config.Logger.Warn("replica leads although the end of its log is missing, since no other could: acknowledged records may be lost",
			"topic", p.config.Topic, "partition", p.config.Group.Partition, "dir", p.Log().Dir(), "term", own.Term)
	} else {
		p.config.Logger.Info("replica is no longer on probation: a leader has brought it up to date",
			"topic", p.config.Topic, "partition", p.config.Group.Partition, "term", term)
	}
	p.probation.since.Store(0)
	p.probation.longest.Store(nil)
	if in := p.current(); in != nil {
		p.probation.applyTo(in.transport)
	}
	return true
}

// waiveProbation lets the replica vote in doubt as it is.
func (p *Replica) waiveProbation(in *instance) {
	p.probation.waived.Store(true)
	p.config.Logger.Warn("replica votes although the end of its log is in doubt: the others cannot elect a leader without it, and acknowledged records may be lost",
		"topic", p.config.Topic, "partition", p.config.Group.Partition, "dir", p.Log().Dir())
	p.probation.applyTo(in.transport)
	p.StandForElection()
}

// followLongest lets a replica on hard probation vote for the longest log while all
// voters are present and nobody else can elect a leader. True says that this has begun.
func (p *Replica) followLongest(in *instance) (begun bool) {
	longest, before := p.longestOfAll(in), p.probation.longest.Load()
	if longest == nil && before == nil || longest != nil && before != nil && *longest == *before {
		return false
	}
	p.probation.longest.Store(longest)
	p.probation.applyTo(in.transport)
	if longest == nil || before != nil {
		return false
	}
	p.config.Logger.Warn("replica votes for the longest log that is left, although the end of its own is lost: no majority has lost nothing, and acknowledged records may be lost",
		"topic", p.config.Topic, "partition", p.config.Group.Partition, "dir", p.Log().Dir(), "last_term", longest.Term, "last_index", longest.Index)
	p.StandForElection()
	return true
}

// noteLeader reports whether a leader is known here. What was heard of the others until
// then says nothing of how far their logs go.
func (p *Replica) noteLeader() bool {
	own, running := p.Status()
	led := running && p.peers.FollowsLeader(own)
	if led {
		p.probation.led = time.Now()
	}
	return led
}

// longestOfAll is what longest says of the group as it is.
func (p *Replica) longestOfAll(in *instance) *raftutil.LogEnd {
	own, running := p.Status()
	if !running {
		return nil
	}
	return p.peers.Longest(own, raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers), p.isReplaced, p.probation.led)
}

// caughtUpByLeader reports whether a leader has ended the doubt, and of which term: one of a later
// term than the damage has brought the replica to a commit index of its own term, or see
// heldByLeader.
func (p *Replica) caughtUpByLeader(in *instance) (segment.Term, bool) {
	term := in.raft.CurrentTerm()
	if segment.Term(term) <= p.probation.doubtTerm() {
		return segment.Term(term), p.heldByLeader(in, segment.Term(term))
	}
	// Not only a follower: raft lets a candidate that was told to campaign follow another
	// one without a change of its state, until its election has timed out.
	if in.raft.State() == raft.Leader {
		return 0, false
	}
	// Learned from a leader of this term or of an earlier one: an entry of this very
	// term can have been committed by its leader alone.
	info, err := p.Log().Info(segment.Index(in.raft.CommitIndex()))
	if err != nil || uint64(info.Term) != term || in.raft.CurrentTerm() != term {
		return 0, false
	}
	return info.Term, true
}

// heldByLeader reports whether the leader in office since before the damage has given this
// replica everything that it may believe it to have. The commit index of this process is
// that leader's word, since the term is the one in which it began; and the transport lets
// none pass that is above what was compared with the leader's log.
func (p *Replica) heldByLeader(in *instance, term segment.Term) bool {
	commit := segment.Index(in.raft.CommitIndex())
	_, leader := in.raft.LeaderWithID()
	p.probation.leaderEnd.Lock()
	defer p.probation.leaderEnd.Unlock()
	return leader != p.config.Local && p.probation.leaderEnd.reached(leader, term, commit) && segment.Term(in.raft.CurrentTerm()) == term
}

// cannotElectWithout reports whether a majority of the group is present, knows no leader, and
// could elect none of those whose logs are in no doubt.
func (p *Replica) cannotElectWithout(in *instance) bool {
	members := p.members()
	if _, leader := in.raft.LeaderWithID(); leader != "" {
		return false
	}
	present, doubtful := p.peers.Present(members, p.config.Local, func(id raft.ServerID) bool {
		return p.isReplaced(id) || slices.Contains(p.probation.lost, id)
	})
	majority := len(members)/2 + 1
	return present+1 >= majority && len(members)-(doubtful+1) < majority
}

// lostVoters asks the other voters' brokers, if this replica is on soft probation and has no
// leader. No answer is kept for long: a folder may be put back while its broker is down.
// It names none unless a leader needs the votes of all that are left, so that it has the longest
// of their logs.
func (p *Replica) lostVoters(in *instance) []raft.ServerID {
	if _, leader := in.raft.LeaderWithID(); leader != "" || p.probation.hard.Load() || p.probation.waived.Load() {
		return nil
	}
	members := p.members()
	left := slices.DeleteFunc(slices.Clone(members), p.isReplaced)
	lost := slices.DeleteFunc(slices.Clone(left), func(id raft.ServerID) bool {
		return id == p.config.Local || !p.Connected(id) || !p.config.SaidLost(p.config.Group, id)
	})
	if len(left)-len(lost) > len(members)/2+1 {
		return nil
	}
	return lost
}

// transferForProbation hands leadership over if a replica on probation says that this leader may
// believe too much of it. At most one hand-over is under way.
func (p *Replica) transferForProbation(s transport.GroupUp) {
	role := p.Leadership()
	if s.Probation == 0 || !role.Leader || s.Probation < role.Term {
		return
	}
	waiting, _, err := transport.ParseServerID(s.Replica)
	if err != nil || !p.transferring.CompareAndSwap(false, true) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		p.transferring.Store(false)
		return
	}
	p.background.Go(func() {
		defer p.transferring.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), raftutil.CampaignTimeout)
		defer cancel()
		err := p.Transfer(ctx, raftutil.NoLeader, func(n metadata.NodeID) bool { return n != waiting && p.config.Up(n) })
		p.config.Logger.Info("leadership is handed over, so that a replica on probation can be believed again", "topic", p.config.Topic,
			"partition", p.config.Group.Partition, "replica", s.Replica, "err", err)
	})
}
