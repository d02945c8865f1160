package replica

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/segment"
)

// Hung disks (docs/internals/failover.md#hung-disks, fault D15). Raft stores entries on its main
// goroutine, so a leader whose disk hangs there neither commits nor steps down. Other goroutines
// keep sending its heartbeats, so no other replica would be elected unless the leader resigned.
//
// A follower needs no such handling. Heartbeats reach raft through the goroutine that waits for the
// disk, so the follower is silent, grants no votes, and stores what it was sent when the disk
// recovers (D16).

// hasResigned reports whether the instance has resigned its current term.
func (in *instance) hasResigned() bool {
	resigned := in.resigned.Load()
	return resigned > 0 && resigned >= in.raft.CurrentTerm()
}

// diskHangs resigns if this instance leads and the others can elect a leader without it. It is
// called repeatedly while the disk hangs: first until they can, and then to fail proposals that
// passed the role check just before the resignation.
func (in *instance) diskHangs() {
	p := in.replica
	term, leads := in.transport.Leading()
	if !leads {
		return
	}
	if in.resigned.Load() < uint64(term) {
		if !p.electable() {
			return // no other replica could lead, and the disk may recover
		}
		in.resign(term)
	}
	// Raft never got these, so they are definitely not appended.
	p.reject(p.queue.takeAll())
	// Raft has these or is being handed them, and responds only when the disk does. The clients
	// should retry at the next leader before that.
	for _, proposal := range in.inflight.all() {
		if !proposal.barrier {
			proposal.resolve(Result{}, ErrUnknownOutcome)
		}
	}
}

// resign ends this replica's leadership for clients and peers, and has another replica elected.
func (in *instance) resign(term segment.Term) {
	p := in.replica
	successors := p.successors(in.transport.Matches(term)) // before Resign discards the matches
	in.resigned.Store(uint64(term))
	p.checker.noteResignation(uint64(term))
	in.transport.Resign(term)
	p.setLeadership(Leadership{})
	p.config.Logger.Debug("this replica gives up leading its group: the disk hangs", "topic", p.config.Topic,
		"partition", p.config.Group.Partition, "term", int64(term))
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.background.Go(func() { p.elect(in, term, successors) })
	}
}

// findSuccessor returns a function that has another replica elected, for a leader that stops
// because it cannot append, for example on a full disk. Without it the followers would notice only
// after a timeout, and might elect the next instance on the same disk, whose log is as long as
// theirs. It returns nil if this instance does not lead or no other replica could.
func (in *instance) findSuccessor() (elect func()) {
	p := in.replica
	term, leads := in.transport.Leading()
	if !leads || !p.electable() {
		return nil
	}
	successors := p.successors(in.transport.Matches(term)) // before the matches are discarded
	return func() { p.elect(in, term, successors) }
}

// electable reports whether the other connected voters are a majority of the group.
func (p *Replica) electable() bool {
	up, voters := 0, p.Voters()
	for _, r := range voters {
		if raftgroup.ServerID(r.Node, r.Incarnation) != p.config.Local && p.config.Up(r.Node) && !p.isLost(r) {
			up++
		}
	}
	return up > len(voters)/2
}

// successors returns the other voters by descending match index, then by rank and preference.
func (p *Replica) successors(matches map[raft.ServerID]progress.Match) []raft.ServerID {
	others := slices.DeleteFunc(p.members(), func(id raft.ServerID) bool { return id == p.config.Local })
	p.config.Rank.LongestFirst(others, matches)
	return others
}

// elect has one of the followers elected.
func (p *Replica) elect(in *instance, term segment.Term, successors []raft.ServerID) {
	raftutil.ElectOneOf(in.transport, p.stop, term, successors, func(id raft.ServerID, err error) {
		p.config.Logger.Debug("no election started", "topic", p.config.Topic, "partition", p.config.Group.Partition, "at", string(id), "err", err)
	})
}

// StepDownIfCorrupt makes a leader step down that cannot commit an entry, because the entry is
// corrupt and no follower has it. To Raft this is a crash: if the others are a majority, they
// continue without the entry, which was never acknowledged, and this replica truncates it. A
// replica that has led for less than grace keeps its leadership.
func (p *Replica) StepDownIfCorrupt(cause error, grace time.Duration) {
	in := p.current()
	if in == nil || p.Log().Health().Last <= max(segment.Index(in.raft.CommitIndex()), p.Log().Applied()) {
		return
	}
	if since := p.leaderSince.Load(); since == nil || time.Since(*since) < grace {
		return
	}
	if elect := in.findSuccessor(); elect != nil {
		in.transport.Silence()
		elect()
		p.replaceInstance(cause)
	}
}
