package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/diskspace"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// Leadership is what this node knows of its own role in a partition.
type Leadership struct {
	// Leader: raft leads here. Batches may be proposed.
	Leader bool
	// Ready: the no-op of Term is applied, so the high watermark holds everything
	// that was ever acknowledged. Only a ready leader may answer reads.
	Ready bool
	// Term is the term of the leadership; the Kafka leader epoch.
	Term segment.Term
}

// Config is what a partition needs of its node.
type Config struct {
	Group      transport.GroupID
	Topic      string
	Local      raft.ServerID        // this replica
	Replicas   []metadata.Replica   // in preference order
	Recovery   uint64               // LastRecovery of the partition when this replica was opened
	Opened     *log.Log             // owned by the partition from here on, see Partition.Log
	Options    log.Options          // with which it was opened
	Stable     raft.StableStore     // term and vote of this group
	Timings    raftutil.Timings     // of raft
	Disk       *raftutil.DiskHealth // of the folder that all partitions are in; may be nil
	Space      *diskspace.Tracker   // of its volume, and of the peers'
	Internal   bool                 // its records may use the reserve
	Observer   Observer             // may be nil
	Logger     *slog.Logger
	Network    transport.Network                     // to the other nodes
	Heartbeats *transport.Heartbeats                 // of all groups; may be nil
	Copying    *Throttle                             // limits of what this node copies
	Patience   time.Duration                         // how long files are kept for a member that is away
	Register   func(*transport.GroupTransport) error // lets it take part
	Up         func(metadata.NodeID) bool            // whether a node is connected
	Fatal      func(error)                           // the disk can no longer be trusted
	Announce   func(*Replica)                        // leadership or in-sync set may have changed
	Restarted  func(*Replica)                        // a new instance runs: the peers should hear "group up"
	Tidy       func(*Replica)                        // space may be freed, by a trim or of a copy that is not needed; must not wait

	SaidLost func(transport.GroupID, raft.ServerID) bool // see Host.config.SaidLost
}

// Replica is this node's replica of one partition. All methods may be called
// concurrently.
type Replica struct {
	config    Config
	log       atomic.Pointer[log.Log] // replaced by a seed, see seed.go
	queue     *queue
	peers     raftutil.PeerStates
	proposals *proposalTable

	// applyGate has one slot, taken by drain for each proposal, and by a transfer throughout.
	// It is no mutex: both sides wait for raft with it, which may wait for a hung disk.
	applyGate chan struct{}

	mu          sync.Mutex // guards what follows and restarts; never held while raft is called
	instance    *instance
	closed      bool
	campaigning bool     // a goroutine of restarts asks raft for an election
	retired     bool     // the node stops: it stands for no election
	seeding     *seedJob // the last one

	staging       sync.Mutex  // held while the folder of a seed is used
	stagingExists atomic.Bool // there may be such a folder that nobody uses
	copied        atomic.Int64

	assignment      atomic.Pointer[[]metadata.Replica] // see assigned
	leadership      atomic.Pointer[Leadership]
	ledSince        atomic.Pointer[time.Time] // when the present or last leadership began
	ledIn           atomic.Uint64             // and its term, 0 before the first
	failure         atomic.Pointer[error]
	trimming        atomic.Pointer[Proposal] // the last trim that retention proposed
	retentionWaited atomic.Bool              // the last ApplyRetention had to wait for a member

	settings atomic.Pointer[logSettings] // see SetPolicy

	starved atomic.Bool // it has refused entries for lack of space, and its leader waits

	probation    probation
	transferring atomic.Bool // a goroutine of restarts hands leadership over for a replica on probation

	stop       chan struct{}
	draining   sync.WaitGroup // drain, while something is queued
	background sync.WaitGroup // goroutines that replace the instance or campaign
}

// Start runs the replica whose log is open. On an error the log is
// closed.
func Start(config Config) (*Replica, error) {
	p := &Replica{
		config:    config,
		proposals: newProposalTable(),
		applyGate: make(chan struct{}, 1),
		stop:      make(chan struct{}),
	}
	p.log.Store(config.Opened)
	p.stagingExists.Store(true) // of the process before
	p.queue = newQueue(func() { p.draining.Go(p.drain) })
	p.leadership.Store(&Leadership{})
	p.assignment.Store(&config.Replicas)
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

// run makes a new instance the current one, unless the partition was closed
// meanwhile; an append that failed before now found no instance to replace.
func (p *Replica) run(in *instance) {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		in.close()
		return
	}
	p.instance = in
	// Only now: a change of role puts a barrier into the queue, which goes nowhere
	// while there is no instance.
	in.follow()
	p.probation.applyTo(in.transport) // once more: it may have ended meanwhile
	p.mu.Unlock()
	if err := in.failure.Load(); err != nil {
		p.poisoned(*err)
	}
	if p.Failed() != nil {
		p.replaceInstance(nil)
	}
}

// Log is the partition's log as it is now. On a replica that is seeded another one
// takes its place; the old one is closed then, its reads fail with log.ErrClosed, and
// slices that were read from it stay good. Reading it beyond what Leadership allows is
// the caller's mistake.
func (p *Replica) Log() *log.Log { return p.log.Load() }

// Topic is the name of the topic, ID its group.
func (p *Replica) Topic() string { return p.config.Topic }

// ID names the partition in the cluster.
func (p *Replica) ID() transport.GroupID { return p.config.Group }

// Leadership is this node's role now.
func (p *Replica) Leadership() Leadership { return *p.leadership.Load() }

// Failed says why the replica is out of its group, nil while it takes part.
func (p *Replica) Failed() error {
	if err := p.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Propose offers a batch to the log. The partition owns frame from here on; it
// must have passed segment.Check, or have been built by this process. Propose
// waits for room in the queue until ctx ends, in the order of the calls; batches
// enter the log in that order too. It never fails: the proposal says what came
// of the batch. vfs.ErrNoSpace is a definite refusal that passes (space.go).
func (p *Replica) Propose(ctx context.Context, frame []byte, guard Guard) *Proposal {
	header, err := segment.DecodeHeader(frame)
	if err != nil {
		return failedProposal(err)
	}
	if !p.Leadership().Leader {
		p.proposals.reject(header)
		return failedProposal(ErrNotLeader)
	}
	if header.FrameSize() != len(frame) || header.Attributes.Internal() {
		// In StoreLogs it would look like another history, which stops the replica.
		return failedProposal(fmt.Errorf("a frame of %d bytes is no batch of records of %d bytes", len(frame), header.FrameSize()))
	}
	proposal := newProposal(frame, header, guard)
	proposal.offered = time.Now()
	if err := p.admit(proposal); err != nil {
		p.proposals.reject(header)
		return failedProposal(err)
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

// drain hands queued proposals to raft, one after the other: concurrent callers
// of Apply would lose the order. It ends when there are none.
func (p *Replica) drain() {
	// One by one: what raft does not take yet must be found in the queue when it has
	// to be refused (stuck.go).
	for proposal := p.queue.next(); proposal != nil; proposal = p.queue.next() {
		select {
		case p.applyGate <- struct{}{}:
			p.submit(proposal)
			<-p.applyGate
		case <-p.stop:
			p.reject([]*Proposal{proposal})
		}
	}
}

// submit gives one proposal to the running instance.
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

// reject answers proposals that no instance will ever see.
func (p *Replica) reject(proposals []*Proposal) {
	for _, proposal := range proposals {
		p.settle(proposal, Result{}, ErrNotLeader)
	}
}

// settle resolves a proposal and gives its room in the queue back, if StoreLogs
// has not done that.
func (p *Replica) settle(proposal *Proposal, result Result, err error) {
	if p.proposals.settle(proposal, err) || proposal.handle == 0 {
		p.queue.release(len(proposal.frame))
	}
	if p.config.Observer != nil && err == nil && !proposal.offered.IsZero() {
		p.config.Observer.Committed(time.Since(proposal.offered))
	}
	proposal.resolve(result, err)
}

// setLeadership records a change of role and tells the node.
func (p *Replica) setLeadership(l Leadership) {
	if *p.leadership.Load() == l {
		return
	}
	if now := time.Now(); l.Leader {
		p.ledSince.Store(&now)
		p.ledIn.Store(uint64(l.Term))
	}
	p.leadership.Store(&l)
	p.config.Logger.Debug("role changed", "topic", p.config.Topic, "partition", p.config.Group.Partition, "leads", l.Leader, "term", int64(l.Term))
	p.config.Announce(p)
}

// markReady makes the leader ready unless its role has changed since it was seen: it
// was looked at outside of every lock.
func (p *Replica) markReady(seen *Leadership) {
	if p.leadership.CompareAndSwap(seen, &Leadership{Leader: true, Ready: true, Term: seen.Term}) {
		p.config.Logger.Debug("the leader is ready", "topic", p.config.Topic, "partition", p.config.Group.Partition, "term", int64(seen.Term))
		if p.config.Observer != nil {
			p.config.Observer.Elected()
		}
		p.config.Announce(p)
	}
}

// fail takes the replica out of its group for good.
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

// restartDelay is how long a replica waits after an append that failed for lack
// of space before it tries again.
const restartDelay = time.Second

// replaceInstance stops the running raft instance from a goroutine of its own
// (raft's own goroutines call this and must not wait for themselves) and starts
// a new one on the log as it is unless cause is nil.
func (p *Replica) replaceInstance(cause error) {
	p.mu.Lock()
	old := p.instance
	if p.closed || old == nil {
		p.mu.Unlock()
		return
	}
	p.instance = nil
	p.background.Add(1)
	p.mu.Unlock()
	p.setLeadership(Leadership{}) // not under the lock: whoever hears of it may look at the partition
	go func() {
		defer p.background.Done()
		if old.electSuccessor != nil {
			old.electSuccessor()
		}
		old.close()
		p.setLeadership(Leadership{}) // what the old instance may have said since
		if cause != nil && p.Failed() == nil {
			p.startAgain(cause)
		}
	}()
}

// startAgain waits for what may pass, and for nothing else: a log that cannot be
// read takes the replica out of its group, as at the start of the broker.
func (p *Replica) startAgain(cause error) {
	p.config.Logger.Warn("replica starts again after a failed append",
		"topic", p.config.Topic, "partition", p.config.Group.Partition, "err", cause)
	for {
		select {
		case <-p.stop:
			return
		case <-time.After(restartDelay):
		}
		in, err := p.newInstance()
		switch {
		case diskerr.Transient(err):
			p.config.Logger.Error("replica could not start again", "topic", p.config.Topic,
				"partition", p.config.Group.Partition, "err", err)
		case err != nil:
			p.fail(fmt.Errorf("start again after a failed append: %w", err))
			return
		default:
			p.run(in)
			p.config.Restarted(p)
			return
		}
	}
}

// poisoned is called on raft's goroutines when an append failed, or an entry could
// not be applied.
func (p *Replica) poisoned(err error) {
	var fatal *log.FatalError
	switch {
	case errors.As(err, &fatal):
		p.config.Fatal(err)
		p.replaceInstance(nil)
	case errors.Is(err, log.ErrNoSpace):
		p.replaceInstance(err)
	default:
		// Entries that do not fit this log: another history, or our own bug.
		// Guessing would diverge.
		p.fail(err)
	}
}

// current is the running instance, nil between two.
func (p *Replica) current() *instance {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.instance
}

// Close stops the replica and closes its log. Proposals that were not answered
// are unknown.
func (p *Replica) Close() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	in := p.instance
	if p.seeding != nil {
		p.seeding.cancel()
	}
	p.mu.Unlock()

	p.queue.close(raftutil.ErrClosed)
	close(p.stop)
	if in != nil {
		in.close()
	}
	p.draining.Wait() // nothing is queued any more, so that it starts no more
	p.background.Wait()
	p.staging.Lock() // whoever removes what was copied ends before the folder has another owner
	defer p.staging.Unlock()
	p.setLeadership(Leadership{})
	return p.Log().Close()
}

// LastLedTerm returns the last term in which this replica led, 0 if it has not since it started.
func (p *Replica) LastLedTerm() segment.Term { return segment.Term(p.ledIn.Load()) }

// ServerID returns the replica's id in its raft group.
func (p *Replica) ServerID() raft.ServerID { return p.config.Local }

// Options returns the options with which the log was opened.
func (p *Replica) Options() log.Options { return p.config.Options }

// Fatal reports a storage error after which nothing may be acknowledged.
func (p *Replica) Fatal(err error) { p.config.Fatal(err) }

// callTimeout bounds a request to the broker of another replica.
const callTimeout = 2 * time.Second

// Observer hears what the partitions of a node do. Its methods are called concurrently, on the
// way of every batch, and must not wait.
type Observer interface {
	// Elected says that a replica here has become a ready leader.
	Elected()
	// Committed says how long a batch took from Propose until it was applied.
	Committed(took time.Duration)
	// Appended says how long a replica, leader or not, took to store some entries.
	Appended(took time.Duration)
	// Synced says how long a sync of appended frames took, with the wait for its turn.
	Synced(took time.Duration)
}
