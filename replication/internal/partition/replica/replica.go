package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/invariants"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/rounds"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Leadership is this node's role in a partition, as far as the node knows.
type Leadership struct {
	// Leader is true while the local raft instance leads. Batches may be proposed then.
	Leader bool
	// Ready is true once the no-op of Term is applied, so that the high watermark covers everything
	// that was ever acknowledged. Only a ready leader may say where the log ends.
	Ready bool
	// Term is the term of the leadership, which is the Kafka leader epoch.
	Term segment.Term
}

// Replica is this node's replica of one partition. It is safe for concurrent use.
//
// It must have no exported fields, embedded or not: replication.Partition is defined as this type
// and would publish them.
type Replica struct {
	// resumed is closed at the end of a pause of the proposals, and nil without one.
	resumed atomic.Pointer[chan struct{}]

	// Set by Start and constant afterwards.
	config    Config
	openedAt  segment.Offset
	queue     *queue
	proposals *proposalTable
	checker   *checker      // nil without the build tag invariants
	stop      chan struct{} // closed by Close

	// applyGate has one slot. drain takes it for each proposal, and a leadership transfer or
	// configuration change for its duration. It is a channel so that a waiter can give up: the
	// holder waits for raft, which may wait for a hung disk.
	applyGate chan struct{}
	// counted is closed when the last round that Config.Rounds counts has ended. Only drain uses it.
	counted <-chan struct{}

	// mu guards the fields below it and snapshot.job. It is never held while raft is called.
	mu       sync.Mutex
	instance *instance // nil between two instances
	closed   bool
	election electionState

	// Atomic, so that readers take no lock.
	log         atomic.Pointer[log.Log]            // replaced by a snapshot transfer
	settings    atomic.Pointer[logSettings]        // nil before the first SetPolicy
	assignment  atomic.Pointer[[]metadata.Replica] // see Assignment
	leadership  atomic.Pointer[Leadership]         // never nil
	leaderSince atomic.Pointer[time.Time]          // start of the current or last leadership
	leaderTerm  atomic.Uint64                      // its term; 0 before the first
	failure     atomic.Pointer[error]              // see Failed
	unpublished atomic.Bool                        // see Unpublish
	starved     atomic.Bool                        // see Starved

	// These say themselves what guards their fields.
	peers     raftutil.PeerStates
	probation probation
	snapshot  snapshotState
	retention retentionState

	// Close joins these goroutines.
	draining   sync.WaitGroup // drain, which runs while the queue has items
	background sync.WaitGroup // restarts, campaigns, probation and snapshot transfers
}

// Start runs a replica on the open log in config. On an error it closes the log.
func Start(config Config) (*Replica, error) {
	p := &Replica{
		config:    config,
		openedAt:  config.Log.NextOffset(),
		proposals: newProposalTable(),
		applyGate: make(chan struct{}, 1),
		snapshot:  snapshotState{dirGate: make(chan struct{}, 1)},
		stop:      make(chan struct{}),
	}
	p.log.Store(config.Log)
	p.snapshot.dirExists.Store(true) // the previous process may have left one
	p.queue = newQueue(func() { p.draining.Go(p.drain) })
	p.leadership.Store(&Leadership{})
	p.assignment.Store(&p.config.Replicas)
	if invariants.Enabled {
		p.checker = newChecker(p)
		p.config.Stable = checkedVotes{config.Stable, p.checker}
	}
	if err := p.beginProbation(); err != nil {
		return nil, errors.Join(err, p.Log().Close())
	}
	in, err := p.newInstance()
	if err != nil {
		return nil, errors.Join(err, p.Log().Close())
	}
	p.run(in)
	if p.probation.doubtTerm() != 0 {
		p.background.Go(p.runProbation)
	}
	return p, nil
}

// run makes a new instance the current one, unless the replica was closed meanwhile. It then
// handles failures from before this point, which found no instance to replace.
func (p *Replica) run(in *instance) {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		in.close()
		return
	}
	p.instance = in
	// Watch the role only now: a leader's proposals would be rejected while there is no current instance.
	in.follow()
	p.probation.applyTo(in.transport) // again: probation may have ended meanwhile
	p.mu.Unlock()
	p.reportLeaderless(in)
	if err := in.failure.Load(); err != nil {
		p.poisoned(*err)
	}
	if p.Failed() != nil {
		p.replaceInstance(nil)
	}
}

// Log returns the replica's current log. A snapshot transfer replaces the log and closes the old
// one: its reads then fail with log.ErrClosed, and slices already read from it stay valid. The
// caller must not serve more from it than Leadership allows.
func (p *Replica) Log() *log.Log { return p.log.Load() }

// OpenedAt returns the offset at which the log ended when the replica started.
func (p *Replica) OpenedAt() segment.Offset { return p.openedAt }

// Topic returns the name of the topic.
func (p *Replica) Topic() string { return p.config.Topic }

// ID returns the id of the partition's raft group.
func (p *Replica) ID() transport.GroupID { return p.config.Group }

// Leadership returns this node's current role.
func (p *Replica) Leadership() Leadership { return *p.leadership.Load() }

// Failed returns the error that took the replica out of its group, or nil.
func (p *Replica) Failed() error {
	if err := p.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Propose offers a batch to the log and takes ownership of frame, which must have passed
// segment.Check or have been built by this process. Propose waits for room in the queue until ctx
// ends. Callers are admitted in call order, and batches enter the log in that order too. Every
// error is reported through the returned proposal; vfs.ErrNoSpace is a definite but temporary
// rejection (see admit).
func (p *Replica) Propose(ctx context.Context, frame []byte, guard Guard) *Proposal {
	p.awaitResumed(ctx)
	return p.propose(ctx, frame, guard)
}

// propose is Propose, also during a pause.
func (p *Replica) propose(ctx context.Context, frame []byte, guard Guard) *Proposal {
	header, err := segment.DecodeHeader(frame)
	if err != nil {
		return failedProposal(err)
	}
	if !p.Leadership().Leader {
		p.proposals.reject(header)
		return failedProposal(ErrNotLeader)
	}
	if header.FrameSize() != len(frame) || header.Attributes.Internal() {
		// StoreLogs would take such a frame for a divergent history and stop the replica.
		return failedProposal(fmt.Errorf("a frame of %d bytes is no batch of records of %d bytes", len(frame), header.FrameSize()))
	}
	if p.fencedOut(header) {
		p.proposals.reject(header)
		return failedProposal(ErrFenced)
	}
	if guard.LimitProducers {
		// Only a producer that the log does not know is refused, so it could not recognize a duplicate.
		if err := p.Log().AdmitProducer(header); err != nil {
			p.proposals.reject(header)
			return failedProposal(err)
		}
	}

	proposal := newProposal(frame, header, guard)
	proposal.offered = time.Now()
	if err := p.admit(proposal); err != nil {
		return p.respondWithoutSpace(proposal, err)
	}
	return p.enqueue(ctx, proposal)
}

func (p *Replica) enqueue(ctx context.Context, proposal *Proposal) *Proposal {
	if err := p.queue.add(ctx, proposal); err != nil {
		p.proposals.reject(proposal.header)
		proposal.resolve(Result{}, err)
	}
	return proposal
}

// drain hands queued proposals to raft from one goroutine, because concurrent calls of Apply would
// lose their order. It returns when the queue is empty.
func (p *Replica) drain() {
	for p.drainRound() {
	}
}

// drainRound waits for the partition's turn, and hands over all that is queued by then. It returns
// false once it has found the queue empty.
func (p *Replica) drainRound() bool {
	round := p.awaitRound()
	// Take one at a time: a proposal that raft has not accepted yet must still be in the queue when
	// diskHangs rejects it.
	for range max(p.queue.len(), 1) {
		proposal := p.queue.next()
		if proposal == nil {
			round.End(false)
			return false
		}
		if none := (rounds.Round{}); round != none {
			proposal.round, round, p.counted = round, none, proposal.done
		}
		select {
		case p.applyGate <- struct{}{}:
			p.submit(proposal)
			<-p.applyGate
		case <-p.stop:
			p.reject([]*Proposal{proposal})
		}
	}
	return true
}

// awaitRound waits for the node to have room for a round. A barrier does not wait, nor
// does an only replica, whose quick commits would lower the limit for the others. A partition counts
// with one round at most, so that one that cannot commit does not use the room up.
func (p *Replica) awaitRound() rounds.Round {
	if !p.queue.beginsWithBatch() || len(*p.assignment.Load()) < 2 {
		return rounds.Round{}
	}
	round := p.config.Rounds.Begin(p.stop)
	if p.counted == nil {
		return round
	}
	select {
	case <-p.counted:
		return round
	default:
		round.End(false)
		return rounds.Round{}
	}
}

// submit hands one proposal to the running instance.
func (p *Replica) submit(proposal *Proposal) {
	p.mu.Lock()
	in := p.instance
	entered := in != nil && in.enter()
	p.mu.Unlock()
	if !entered {
		p.reject([]*Proposal{proposal})
		return
	}
	defer in.leave()
	if in.hasResigned() {
		p.reject([]*Proposal{proposal})
		return
	}
	in.apply(proposal)
}

// reject fails proposals that no instance will ever see.
func (p *Replica) reject(proposals []*Proposal) {
	for _, proposal := range proposals {
		p.settle(proposal, Result{}, ErrNotLeader)
	}
}

// noteCommit reports how long a batch took from Propose until it was applied.
func (p *Replica) noteCommit(took time.Duration) {
	if p.config.Observer != nil {
		p.config.Observer.Committed(took)
	}

	// The broker writes to its own topics without any producer, also about each move.
	if !p.config.Internal {
		p.config.Throttle.Automatic.NoteCommit(took)
	}
}

// settle resolves a proposal and releases its room in the queue, unless StoreLogs has done so.
func (p *Replica) settle(proposal *Proposal, result Result, err error) {
	if p.proposals.settle(proposal, err) || proposal.handle == 0 {
		p.queue.release(len(proposal.frame))
	}
	if err == nil && !proposal.offered.IsZero() {
		p.noteCommit(time.Since(proposal.offered))
	}

	if err == nil && !proposal.offered.IsZero() && p.fencedOut(proposal.header) {
		// The topic was fenced while the batch was in flight.
		result, err = Result{}, errFencedInFlight
	}
	proposal.resolve(result, err)
}

// setLeadership records a role change and notifies the node.
func (p *Replica) setLeadership(l Leadership) {
	if *p.leadership.Load() == l {
		return
	}
	if now := time.Now(); l.Leader {
		p.leaderSince.Store(&now)
		p.leaderTerm.Store(uint64(l.Term))
	}
	p.leadership.Store(&l)
	p.config.Logger.Debug("role changed", "topic", p.config.Topic, "partition", p.config.Group.Partition, "leads", l.Leader, "term", int64(l.Term))
	p.config.OnRoleChange(p)
}

// markReady marks the leader ready, unless its role has changed since the caller loaded seen, which
// it did without a lock.
func (p *Replica) markReady(seen *Leadership) {
	if p.leadership.CompareAndSwap(seen, &Leadership{Leader: true, Ready: true, Term: seen.Term}) {
		p.config.Logger.Debug("the leader is ready", "topic", p.config.Topic, "partition", p.config.Group.Partition, "term", int64(seen.Term))
		if p.config.Observer != nil {
			p.config.Observer.Elected()
		}
		p.config.OnRoleChange(p)
	}
}

// fail takes the replica out of its group permanently.
func (p *Replica) fail(err error) {
	if p.failure.CompareAndSwap(nil, &err) {
		p.config.Logger.Error("replica stopped: it is out of its group until an operator looks at it",
			"topic", p.config.Topic, "partition", p.config.Group.Partition, "err", err)
	}
	if diskerr.Corruption(err) != nil && p.config.Options.Damaged != nil {
		p.config.Options.Damaged(p.config.Options.Identity)
	}
	p.replaceInstance(nil)
}

// restartDelay is how long a replica waits before it restarts after an append that failed for lack
// of space.
const restartDelay = time.Second

// replaceInstance stops the running raft instance and, unless cause is nil, starts a new one on the
// current log. It does so on a new goroutine, because raft's own goroutines call it and must not
// wait for themselves.
func (p *Replica) replaceInstance(cause error) {
	p.config.Space.NoteFailure(cause)

	p.mu.Lock()
	old := p.instance
	if p.closed || old == nil {
		p.mu.Unlock()
		return
	}
	p.instance = nil
	p.background.Add(1)
	p.mu.Unlock()
	p.setLeadership(Leadership{}) // outside the lock: OnRoleChange may call the replica
	go func() {
		defer p.background.Done()
		if old.electSuccessor != nil {
			old.electSuccessor()
		}
		old.close()
		p.setLeadership(Leadership{}) // the old instance may have set a role since
		if cause != nil && p.Failed() == nil {
			p.restart(cause)
		}
	}()
}

// restart starts a new instance, and retries the errors that may pass. A corrupt log takes the
// replica out of its group, as it does when the broker starts.
func (p *Replica) restart(cause error) {
	p.config.Logger.Warn("replica starts again after an error",
		"topic", p.config.Topic, "partition", p.config.Group.Partition, "err", cause)
	for {
		select {
		case <-p.stop:
			return
		case <-time.After(restartDelay):
		}
		in, err := p.newInstance()
		switch {
		case diskerr.Inconclusive(err):
			p.config.Logger.Error("replica could not start again", "topic", p.config.Topic,
				"partition", p.config.Group.Partition, "err", err)
		case err != nil:
			p.fail(fmt.Errorf("start the replica again: %w", err))
			return
		default:
			p.run(in)
			p.config.OnRestart(p)
			return
		}
	}
}

// poisoned handles an append that failed or an entry that could not be applied. It runs on raft's
// goroutines.
func (p *Replica) poisoned(err error) {
	var fatal *log.FatalError
	switch {
	case errors.As(err, &fatal):
		p.config.OnFatal(err)
		p.replaceInstance(nil)
	case errors.Is(err, log.ErrNoSpace):
		p.replaceInstance(err)
	default:
		// The entries do not fit this log: a divergent history, or our own bug. Guessing would make
		// the replicas diverge.
		p.fail(err)
	}
}

// current returns the running instance, or nil between two instances.
func (p *Replica) current() *instance {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.instance
}

// Close stops the replica and closes its log. Proposals that are still in flight end with an
// unknown outcome.
func (p *Replica) Close() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	in := p.instance
	if p.snapshot.job != nil {
		p.snapshot.job.cancel()
	}
	p.mu.Unlock()

	p.queue.close(raftutil.ErrClosed)
	close(p.stop)
	if in != nil {
		in.close()
	}
	p.draining.Wait() // the queue is closed, so it starts no further drain
	p.background.Wait()
	p.snapshot.dirGate <- struct{}{} // RemoveStaging must finish before the directory gets another owner
	defer func() { <-p.snapshot.dirGate }()
	p.setLeadership(Leadership{})
	return p.Log().Close()
}

// LastLedTerm returns the last term in which this replica led, 0 if it has not since it started.
func (p *Replica) LastLedTerm() segment.Term { return segment.Term(p.leaderTerm.Load()) }

// ServerID returns the replica's id in its raft group.
func (p *Replica) ServerID() raft.ServerID { return p.config.Local }

// Options returns the options with which the log was opened.
func (p *Replica) Options() log.Options { return p.config.Options }

// Fatal reports a storage error after which nothing may be acknowledged.
func (p *Replica) Fatal(err error) { p.config.OnFatal(err) }
