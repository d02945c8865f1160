package replica

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// A disk that hangs (docs/internals/failover.md#hung-disks, faults D15). Raft stores entries on its
// main goroutine, so a leader whose disk hangs in there neither commits nor steps down; its
// heartbeats go on from other goroutines, and without what is in this file nobody else would ever
// be elected. A follower needs none of it: heartbeats reach raft through the
// goroutine that waits for the disk, so it is silent, votes for nobody, and takes what it was sent
// when the disk is back (D16).

// hasResigned reports whether the instance has given up the term it is in.
func (in *instance) hasResigned() bool {
	resigned := in.resigned.Load()
	return resigned > 0 && resigned >= in.raft.CurrentTerm()
}

// diskHangs gives the leadership up, if this instance has it and the others can
// elect another without it. It is called again while the disk hangs: until they can,
// and then for proposals that came past the look at the role.
func (in *instance) diskHangs() {
	p := in.partition
	term, leads := in.transport.Leading()
	if !leads {
		return
	}
	if in.resigned.Load() < uint64(term) {
		if !p.electable() {
			return // nobody could lead instead, and the disk may come back
		}
		in.resign(term)
	}
	// Never appended: raft did not get them.
	p.reject(p.queue.takeAll())
	// Raft has these, or is being given them. It answers when the disk does; the
	// clients should ask the next leader before that.
	for _, proposal := range in.inflight.all() {
		if !proposal.barrier {
			proposal.resolve(Result{}, ErrUnknownOutcome)
		}
	}
}

// resign makes this replica no leader for clients and peers, and has another elected.
func (in *instance) resign(term segment.Term) {
	p := in.partition
	successors := p.successors(in.transport.Matches(term)) // before they are forgotten
	in.resigned.Store(uint64(term))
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

// findSuccessor is how another replica comes to lead in the place of an instance that leads, and
// ends because it cannot append: where a disk is full, say. The others would miss it only after
// a while, and might elect its successor on the same disk, whose log is as long as theirs. It
// is nil if this instance does not lead, or nobody could instead.
func (in *instance) findSuccessor() (elect func()) {
	p := in.partition
	term, leads := in.transport.Leading()
	if !leads || !p.electable() {
		return nil
	}
	successors := p.successors(in.transport.Matches(term)) // before they are forgotten
	return func() { p.elect(in, term, successors) }
}

// electable reports whether the other replicas that are connected are a majority of
// the group.
func (p *Replica) electable() bool {
	up, voters := 0, p.Voters()
	for _, r := range voters {
		if transport.ServerID(r.Node, r.Incarnation) != p.config.Local && p.config.Up(r.Node) && !p.isLost(r) {
			up++
		}
	}
	return up > len(voters)/2
}

// successors are the other replicas, those first that have acknowledged most; ties
// in order of preference.
func (p *Replica) successors(matches map[raft.ServerID]transport.Match) []raft.ServerID {
	others := slices.DeleteFunc(p.members(), func(id raft.ServerID) bool { return id == p.config.Local })
	raftutil.LongestFirst(others, matches)
	return others
}

// elect has one of the followers elected.
func (p *Replica) elect(in *instance, term segment.Term, successors []raft.ServerID) {
	raftutil.ElectOneOf(in.transport, p.stop, term, successors, func(id raft.ServerID, err error) {
		p.config.Logger.Debug("no election started", "topic", p.config.Topic, "partition", p.config.Group.Partition, "at", string(id), "err", err)
	})
}

// StepAsideIfCorrupt has a leader step aside that cannot commit an entry, because it is damaged and nobody
// else has it. To Raft that is a crash: if the others are a majority, they go on without the
// entry, which nobody was promised, and it is cut here.
// A replica that has led for less than grace keeps its leadership.
func (p *Replica) StepAsideIfCorrupt(cause error, grace time.Duration) {
	in := p.current()
	if in == nil || p.Log().Health().Last <= max(segment.Index(in.raft.CommitIndex()), p.Log().Applied()) {
		return
	}
	if since := p.ledSince.Load(); since == nil || time.Since(*since) < grace {
		return
	}
	if elect := in.findSuccessor(); elect != nil {
		in.transport.Silence()
		elect()
		p.replaceInstance(cause)
	}
}
