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

	"github.com/millrace/millrace/internal/invariants"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Probation (docs/internals/repair.md#probation). The end of this replica's log may lack entries
// that it acknowledged and that were committed because of it. Its vote could then elect a leader
// without them. There are two kinds of probation:
//
//   - soft: the end was truncated where a torn write, which was never acknowledged, cannot be told
//     from disk corruption (segment/classify.go). Most likely nothing is missing.
//   - hard: the machine went down while appends were not synced (millrace.durability=replicated),
//     or the log is shorter than it is known to have been (the log end checkpoints of package
//     scrub, log.Unopened). The end is certainly lost.
//
// Such a replica accepts entries and acknowledges those that it really holds, but neither grants
// nor requests votes until one of the following happens:
//
//  1. A leader has brought it up to date. A leader whose term began after the loss has done so
//     when the replica reaches a commit index of that leader's own term. Such a leader was elected
//     without this replica's vote, so it holds every committed entry. All of them are below the
//     entry of its own term, up to which this replica's log now equals the leader's. The log is no
//     longer in doubt.
//  2. The voters that are not in doubt are no majority, so they could never elect a leader. On soft
//     probation the replica then votes, although in doubt, when a majority of all voters is present
//     and 10 s have passed without a leader. On hard probation it votes when all voters are
//     present, and only for a log that is as long as the longest of theirs. A replica that votes
//     or leads in this way logs a possible loss. It does not wait for a voter that the metadata has
//     replaced, which never reports again. On soft probation it also does not wait for a voter
//     whose broker reports it lost together with its log: package manager replaces such a voter
//     only under a leader, so each would wait for the other. A voter that has lost only its votes
//     or its manifest may hold the last copy of an entry, which an operator can save. So may a
//     voter that the others could outvote.
//  3. An operator who knows which replicas will not return forces a recovery of the partition.
//
// On hard probation, rule 2 loses only entries that no voter has any more. Suppose that an entry
// was committed and a candidate without it is elected. One member of the majority that acknowledged
// the entry voted for that candidate, so that member had lost the entry, and has been on hard
// probation since its next start. It has heard from every voter where its log ends, both since that
// start and since it last knew a leader (logs grow while there is one). A log that held the entry
// was at least as long as a log that ends with it, and by the log matching property (section 5.3 of
// the Raft paper) every log that is as long as that one holds the entry too. So either the vote was
// for such a log, or no voter had the entry. The lost end may have held configurations too, so the
// member learns from the metadata who else votes (probationvoters.go).
//
// Why rule 1 needs a later term: a leader that was in office at the time of the loss keeps counting
// the entries that this replica acknowledged before it, because raft never lowers a follower's
// match index. That leader might send a commit index of its own term that is below those entries,
// while they are committed on the strength of the stale match index alone, and the replica would
// vote again without them. So such a leader transfers its leadership as soon as it gets a group-up
// message from a replica on probation (transferForProbation). That takes milliseconds, and the next
// leader counts only what is acknowledged to it.
//
// If no other replica can take over, that leader ends the doubt itself, once this replica has
// everything up to an entry N that was the last of the leader's log at some time after this process
// started (leaderLogEnd). Whatever the replica acknowledged to that leader in this term is at or
// below N, since a leader's log only grows. So the leader's match index has become true. What
// leaders of earlier terms committed is in this leader's log, as in every leader's, and below N
// too. Until then this replica grants no vote, whatever the stale match index commits, and a commit
// index of the term proves nothing, because it may lie anywhere below N.

const (
	// LeaderlessLimit is how long a majority must be present without a leader before a replica on
	// soft probation votes anyway.
	LeaderlessLimit = 10 * time.Second
	// probationReminder is how often the replica reminds the leader that it waits for another term.
	probationReminder = 5 * time.Second
)

// probation is a replica's probation state. The zero value means no probation.
type probation struct {
	// since is the last term whose leader may have been acknowledged more than the log now holds,
	// or 0 if the log is not in doubt.
	since atomic.Uint64
	// hard is true if the end is certainly lost. It is constant during probation.
	hard atomic.Bool
	// waived is true if the replica votes anyway, because the others cannot elect a leader.
	waived atomic.Bool
	// longest is the end of the longest log of all voters, set while all are present and the others
	// cannot elect a leader. On hard probation the replica votes for such a log.
	longest atomic.Pointer[raftutil.LogEnd]
	// led is when a leader was last known. Only runProbation uses it.
	led time.Time
	// lost holds the voters that their brokers last reported lost. Only runProbation uses it.
	lost []raft.ServerID
	// transferring is true while this replica, as leader, runs transferForProbation for a peer.
	transferring atomic.Bool
	// leaderEnd is what the current leader reported about its log.
	leaderEnd struct {
		sync.Mutex
		leaderLogEnd
	}
}

// leaderLogEnd is the end of a leader's log, as the leader reported it in one term since this
// process started. A single report may have been in flight since before the start. The second of
// two is newer than the start, because a leader sends a report only after the previous one got a
// response or timed out.
type leaderLogEnd struct {
	leader  raft.ServerID
	term    segment.Term
	last    segment.Index // the highest reported
	reports int
}

// observe records a replica's report if that replica leads.
func (w *leaderLogEnd) observe(s raftgroup.GroupUp) {
	if s.Leader != s.Replica || s.Term < w.term {
		return
	}
	if s.Term != w.term || s.Replica != w.leader {
		*w = leaderLogEnd{leader: s.Replica, term: s.Term}
	}
	w.reports++
	w.last = max(w.last, s.LastIndex)
}

// reached reports whether a replica that holds the leader's log up to commit has everything that
// this leader may believe it to have.
func (w *leaderLogEnd) reached(leader raft.ServerID, term segment.Term, commit segment.Index) bool {
	return w.reports >= 2 && w.leader == leader && w.term == term && commit >= w.last
}

// observe records a leader's report while the log is in doubt.
func (b *probation) observe(s raftgroup.GroupUp) {
	if b.doubtTerm() == 0 {
		return
	}
	b.leaderEnd.Lock()
	defer b.leaderEnd.Unlock()
	b.leaderEnd.observe(s)
}

func (b *probation) doubtTerm() segment.Term { return segment.Term(b.since.Load()) }

// withholds reports whether the replica grants no votes.
func (b *probation) withholds() bool {
	return b.since.Load() != 0 && !b.waived.Load() && b.longest.Load() == nil
}

// admits reports whether the replica would vote for a log with this end.
func (b *probation) admits(end raftutil.LogEnd) bool {
	longest := b.longest.Load()
	return b.since.Load() == 0 || b.waived.Load() || longest != nil && !longest.After(end)
}

// applyTo tells a transport which votes it may carry.
func (b *probation) applyTo(f *raftgroup.Transport) {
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

// beginProbation puts a replica whose log end is in doubt on probation, before its first instance
// starts. A term is durable before anything is acknowledged in it, so the old log acknowledged
// nothing to a leader of a later term than the stored one.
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

// runProbation checks the conditions for voting periodically, until probation ends.
func (p *Replica) runProbation() {
	tick := time.NewTicker(timing.Step)
	defer tick.Stop()
	var leaderless, reminded time.Time
	led := false // a leader was known at the previous tick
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
			p.config.OnRestart(p) // tell the peers that it votes again
			return
		case p.probation.waived.Load():
		case p.probation.hard.Load():
			leads, before := p.noteLeader(), led
			led = leads
			if p.followLongest(in) || before && !leads { // the peers' reports may be stale
				reminded = time.Time{}
			}
		case !p.cannotElectWithout(in):
			leaderless = time.Time{}
		case leaderless.IsZero():
			leaderless = now
		case now.Sub(leaderless) >= LeaderlessLimit:
			if p.probation.lost = p.lostVoters(in); p.cannotElectWithout(in) { // ask again first
				p.waiveProbation(in)
			}
			reminded = time.Time{}
		}
		if now.Sub(reminded) >= probationReminder {
			reminded = now
			p.config.OnRestart(p)
			p.probation.lost = p.lostVoters(in)
		}
	}
}

// endProbation ends probation once the log is certain to be the group's: another leader has brought
// it up to date, or this replica leads with what it has.
func (p *Replica) endProbation(in *instance) bool {
	own := p.Leadership()
	term, brought := p.caughtUpByLeader(in)
	leads := own.Ready && own.Term > p.probation.doubtTerm()
	if !brought && !leads {
		return false
	}
	if err := p.Log().SettleEnd(); err != nil {
		if fatal := new(log.FatalError); errors.As(err, &fatal) {
			p.config.OnFatal(err)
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

// waiveProbation lets the replica vote although its log is in doubt.
func (p *Replica) waiveProbation(in *instance) {
	p.probation.waived.Store(true)
	p.config.Logger.Warn("replica votes although the end of its log is in doubt: the others cannot elect a leader without it, and acknowledged records may be lost",
		"topic", p.config.Topic, "partition", p.config.Group.Partition, "dir", p.Log().Dir())
	p.probation.applyTo(in.transport)
	p.StandForElection()
}

// followLongest lets a replica on hard probation vote for the longest log while all voters are
// present and the others cannot elect a leader. It returns true when that state begins.
func (p *Replica) followLongest(in *instance) (begun bool) {
	longest, before := p.longestOfAll(in), p.probation.longest.Load()
	if longest == nil && before == nil || longest != nil && before != nil && *longest == *before {
		return false
	}
	if invariants.Enabled {
		p.checker.probationEased.Store(true)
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

// noteLeader reports whether this replica knows a leader, and records the time if so. Reports from
// before that time no longer say where the peers' logs end.
func (p *Replica) noteLeader() bool {
	own, running := p.Status()
	led := running && p.peers.FollowsLeader(own)
	if led {
		p.probation.led = time.Now()
	}
	return led
}

// longestOfAll computes the current value for probation.longest.
func (p *Replica) longestOfAll(in *instance) *raftutil.LogEnd {
	own, running := p.Status()
	if !running {
		return nil
	}
	return p.peers.Longest(own, p.awaitedVoters(in), p.isReplaced, p.probation.led)
}

// caughtUpByLeader reports whether a leader has ended the doubt, and its term. A leader of a term
// after the loss has done so when the replica has reached a commit index of that term. For the
// leader of the same term, see heldByLeader.
func (p *Replica) caughtUpByLeader(in *instance) (segment.Term, bool) {
	term := in.raft.CurrentTerm()
	if segment.Term(term) <= p.probation.doubtTerm() {
		return segment.Term(term), p.heldByLeader(in, segment.Term(term))
	}
	// A candidate counts as well as a follower: raft lets a candidate that was told to campaign
	// follow another leader without changing its state, until its election times out.
	if in.raft.State() == raft.Leader {
		return 0, false
	}
	// The commit index came from a leader of this term or an earlier one, and only this term's
	// leader can have committed an entry of this term.
	info, err := p.Log().Info(segment.Index(in.raft.CommitIndex()))
	if err != nil || uint64(info.Term) != term || in.raft.CurrentTerm() != term {
		return 0, false
	}
	return info.Term, true
}

// heldByLeader reports whether the leader that has been in office since before the loss has sent
// this replica everything that it may believe the replica to have. This process's commit index
// comes from that leader, since the term has not changed since the start, and the transport passes
// no commit index above the entries that were matched against the leader's log.
func (p *Replica) heldByLeader(in *instance, term segment.Term) bool {
	commit := segment.Index(in.raft.CommitIndex())
	_, leader := in.raft.LeaderWithID()
	p.probation.leaderEnd.Lock()
	defer p.probation.leaderEnd.Unlock()
	return leader != p.config.Local && p.probation.leaderEnd.reached(leader, term, commit) && segment.Term(in.raft.CurrentTerm()) == term
}

// cannotElectWithout reports whether a majority of the group is present and knows no leader, and
// the voters whose logs are not in doubt are too few to elect one.
func (p *Replica) cannotElectWithout(in *instance) bool {
	members := p.presumedMembers(in)
	if _, leader := in.raft.LeaderWithID(); leader != "" {
		return false
	}
	present, doubtful := p.peers.Present(members, p.config.Local, func(id raft.ServerID) bool {
		return p.isReplaced(id) || slices.Contains(p.probation.lost, id)
	})
	majority := len(members)/2 + 1
	return present+1 >= majority && len(members)-(doubtful+1) < majority
}

// lostVoters asks the other voters' brokers which of those voters are lost, if this replica is on
// soft probation and has no leader. The caller does not keep the result for long, because a
// directory may be restored while its broker is down. lostVoters returns nil unless a leader needs
// the votes of all remaining voters, which ensures that it has the longest of their logs.
func (p *Replica) lostVoters(in *instance) []raft.ServerID {
	if _, leader := in.raft.LeaderWithID(); leader != "" || p.probation.hard.Load() || p.probation.waived.Load() {
		return nil
	}
	members := p.presumedMembers(in)
	left := slices.DeleteFunc(slices.Clone(members), p.isReplaced)
	lost := slices.DeleteFunc(slices.Clone(left), func(id raft.ServerID) bool {
		return id == p.config.Local || !p.Connected(id) || !p.config.ReportedLost(p.config.Group, id)
	})
	if len(left)-len(lost) > len(members)/2+1 {
		return nil
	}
	return lost
}

// transferForProbation transfers leadership if a replica on probation reports that this leader's
// match index for it may be too high. At most one such transfer is in flight.
func (p *Replica) transferForProbation(s raftgroup.GroupUp) {
	role := p.Leadership()
	if s.Probation == 0 || !role.Leader || s.Probation < role.Term {
		return
	}
	waiting, _, err := raftgroup.ParseServerID(s.Replica)
	if err != nil || !p.probation.transferring.CompareAndSwap(false, true) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		p.probation.transferring.Store(false)
		return
	}
	p.background.Go(func() {
		defer p.probation.transferring.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), timing.Campaign)
		defer cancel()
		err := p.Transfer(ctx, raftutil.NoLeader, func(n metadata.NodeID) bool { return n != waiting && p.config.Up(n) })
		p.config.Logger.Info("leadership is handed over, so that a replica on probation can be believed again", "topic", p.config.Topic,
			"partition", p.config.Group.Partition, "replica", s.Replica, "err", err)
	})
}
