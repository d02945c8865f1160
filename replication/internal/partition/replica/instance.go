package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/raftadapter/suspend"
	"github.com/millrace/millrace/replication/internal/raftadapter/timeouts"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
)

// maxAppendEntries is the most entries in one AppendEntries, and roughly in one StoreLogs. The
// transport also limits their bytes.
const maxAppendEntries = pipeline.MaxEntries

// raftConfig returns the settings that the adapters rely on (docs/internals/raft.md#adapters): raft
// never takes a snapshot, never trims, and starts from the checkpoint.
func raftConfig(id raft.ServerID, t raftutil.Timings, logger hclog.Logger) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = id
	config.HeartbeatTimeout = t.Heartbeat
	config.ElectionTimeout = t.Election
	config.LeaderLeaseTimeout = t.Lease
	config.CommitTimeout = t.Commit
	config.MaxAppendEntries = maxAppendEntries
	config.BatchApplyCh = true
	config.TrailingLogs = math.MaxUint64
	config.SnapshotThreshold = math.MaxUint64
	config.SnapshotInterval = 24 * time.Hour
	config.NoSnapshotRestoreOnStart = true
	config.ShutdownOnRemove = false
	config.NoLegacyTelemetry = true
	config.Logger = logger
	return config
}

// instance is one run of raft for a replica, with its suspensions. A closed instance is never reused;
// the replica starts another on the same log.
type instance struct {
	replica   *Replica
	raft      *suspend.Raft
	transport *raftgroup.Transport
	store     *logStore

	gate    sync.Mutex // guards closing and inside, and the closing of left and quiet
	closing bool
	inside  int           // number of callers in apply
	left    chan struct{} // closed once closing is set and inside is 0
	quiet   chan struct{} // closed once closing is set and inside and pending are 0

	abandoned chan struct{} // closed when raft will resolve no more futures

	resigned       atomic.Uint64 // last term in which it resigned because the disk hung
	disk           diskCalls
	inflight       inflightProposals     // proposals handed to raft, in order
	pending        atomic.Int64          // number of those that are unresolved
	failure        atomic.Pointer[error] // the storage error that poisoned the instance
	electSuccessor func()                // starts an election elsewhere; set if poisoned as leader
	role           roleWatch
	workers        sync.WaitGroup // joins followRole
	once           sync.Once
}

// newInstance starts raft on the replica's current log.
func (p *Replica) newInstance() (in *instance, err error) {
	in = &instance{
		replica:   p,
		left:      make(chan struct{}),
		quiet:     make(chan struct{}),
		abandoned: make(chan struct{}),
	}
	in.inflight.complete = in.complete
	l := p.Log() // fixed for the life of the instance
	p.configure(l)
	var clock *timeouts.Group
	if t := p.config.Timings; p.config.Heartbeats != nil {
		clock = &timeouts.Group{Election: t.Election, Lease: t.Lease, Commit: t.Commit, LastTerm: l.LastTerm, Inbox: make(chan raft.RPC)}
	}
	if in.transport, err = p.newTransport(l, clock, in.roleChanged); err != nil {
		return nil, err
	}
	p.probation.applyTo(in.transport)
	in.store = &logStore{log: l, proposals: p.proposals, disk: &in.disk, space: p.config.Space, observer: p.config.Observer, failed: in.poisoned,
		checker:        p.checker,
		needsFollowers: in.needsFollowers,
		proposed:       in.transport.EntriesStored,
		watch:          raftutil.NewStoreWatch(p.config.Disk, l.Steps, in.diskHangs),
		appended:       func(done *Proposal) { p.queue.release(len(done.frame)) }}
	if p.config.SyncQueued != nil {
		in.store.watch.Queued = func(since time.Time) bool { return p.config.SyncQueued(l.Dir(), since) }
	}
	if p.config.SyncTime != nil {
		// A sync may have to wait for one that is in flight.
		in.store.watch.Usual = func() time.Duration { return 2 * p.config.SyncTime() }
	}
	machine := &fsm{log: l, disk: &in.disk, onApplied: in.onApplied, noopApplied: in.noopApplied, stop: p.poisoned, rolled: p.rolled, rolls: l.Rolls()}
	if p.config.OnReclaimable != nil {
		machine.trimmed = func() { p.config.OnReclaimable(p) }
	}
	if p.config.OnWrite != nil {
		machine.written = func() { p.config.OnWrite(p.config.Group) }
	}
	in.raft, err = in.newSuspendable(machine, clock)
	if err != nil {
		in.transport.Close()
		return nil, fmt.Errorf("start raft of %s/%d: %w", p.config.Topic, p.config.Group.Partition, err)
	}
	in.transport.Bind(in.raft)
	if err := p.config.Register(in.transport); err != nil {
		stopped := in.raft.Shutdown()
		in.transport.Close()
		return nil, errors.Join(err, stopped.Error())
	}
	return in, nil // run starts to follow its role
}

// needsFollowers reports whether the latest configuration has another voter, so that raft commits
// nothing without a follower's response. Raft's main goroutine calls it, and only for proposals,
// which come after newInstance has returned.
func (in *instance) needsFollowers() bool {
	return slices.ContainsFunc(in.raft.GetConfiguration().Configuration().Servers, func(s raft.Server) bool {
		return s.Suffrage == raft.Voter && s.ID != in.replica.config.Local
	})
}

// enter registers a caller of apply. It returns false once the instance is closing.
func (in *instance) enter() bool {
	in.gate.Lock()
	defer in.gate.Unlock()
	if in.closing {
		return false
	}
	in.inside++
	return true
}

func (in *instance) leave() {
	in.gate.Lock()
	defer in.gate.Unlock()
	in.inside--
	in.signalIdleLocked()
}

// signalIdleLocked closes left and quiet when their conditions hold. It must be called after every
// change to closing, inside or pending.
func (in *instance) signalIdleLocked() {
	if !in.closing || in.inside > 0 {
		return
	}
	closeOnce(in.left)
	if in.pending.Load() == 0 {
		closeOnce(in.quiet)
	}
}

// closeOnce closes ch unless it is closed. The caller holds the lock that guards ch.
func closeOnce(ch chan struct{}) {
	select {
	case <-ch:
	default:
		close(ch)
	}
}

// apply hands a proposal to raft, in order. complete resolves it from raft's future.
func (in *instance) apply(proposal *Proposal) {
	if planted.CheckBeforeApply && in.checkedEarly(proposal) {
		return
	}

	running, runs := in.raft.TryAcquire()
	if !runs { // only a follower is suspended
		in.replica.reject([]*Proposal{proposal})
		return
	}
	defer in.raft.Release()

	in.inflight.beginApply(proposal)
	var future raft.Future
	if proposal.barrier {
		future = running.Barrier(0)
	} else {
		handle := binary.BigEndian.AppendUint64(nil, in.replica.proposals.add(proposal))
		future = running.ApplyLog(raft.Log{Data: proposal.frame, Extensions: handle}, 0)
	}
	in.pending.Add(1)
	in.inflight.add(inflightProposal{proposal, future})
}

// complete waits for raft's future and resolves the proposal.
func (in *instance) complete(p inflightProposal) {
	raftutil.EndFutureWith(p.future, in.abandoned)
	if p.proposal.barrier {
		in.barrierPassed(p.future)
	} else {
		result, err := outcome(p.future.(raft.ApplyFuture))
		in.replica.settle(p.proposal, result, err)
	}
	in.pending.Add(-1)
	in.gate.Lock()
	defer in.gate.Unlock()
	in.signalIdleLocked()
}

// barrierPassed waits for a barrier, and has the followers told of its commit. The state machine does
// not see it.
func (in *instance) barrierPassed(future raft.Future) {
	if future.Error() == nil {
		in.transport.CommitMoved()
	}
}

// onApplied is called after the state machine has applied entries. They are committed, which the
// followers should learn soon. A replica that applies entries needs no snapshot, so its staging
// directory can be removed.
func (in *instance) onApplied() {
	in.transport.CommitMoved()
	if p := in.replica; p.snapshot.dirExists.Load() && p.config.OnReclaimable != nil {
		p.config.OnReclaimable(p)
	}
}

// termFailed handles a failure to store the term or vote. That means an untrustworthy disk and
// stops the broker, unless the disk was only full: then nothing was stored, and the replica
// restarts.
func (in *instance) termFailed(err error) {
	in.transport.Silence()
	if diskerr.NoSpace(err) && !diskerr.Fatal(err) {
		in.replica.config.Space.ReleaseSpare()
		in.failure.Store(&err)
		in.replica.replaceInstance(err)
		return
	}
	in.replica.config.OnFatal(err)
	in.replica.replaceInstance(nil)
}

// poisoned silences the instance after a failed write to the log.
func (in *instance) poisoned(err error) {
	if errors.Is(err, log.ErrNoSpace) {
		in.electSuccessor = in.findSuccessor() // before Silence discards the match indexes
	}
	in.failure.Store(&err)
	in.transport.Silence()
	in.replica.poisoned(err)
}

// closeGrace bounds how long close waits for raft to resolve its futures, unless raft is waiting
// for the disk. After the same time close logs that it is waiting.
const closeGrace = 2 * time.Second

// close stops raft and joins every goroutine of the instance. If the disk hangs, it logs that and
// waits indefinitely, because raft's goroutines cannot be joined sooner.
func (in *instance) close() {
	in.once.Do(in.shutdown)
}

func (in *instance) shutdown() {
	report := time.AfterFunc(closeGrace, in.reportStuck)
	defer report.Stop()
	in.gate.Lock()
	in.closing = true
	in.signalIdleLocked()
	in.gate.Unlock()
	in.awaitQuiet()
	done := in.raft.Shutdown()
	in.transport.Close()
	if err := done.Error(); err != nil {
		in.replica.config.Logger.Warn("raft did not stop cleanly", "topic", in.replica.config.Topic, "err", err)
	}
	in.store.storing.Wait()
	in.inflight.release()
	<-in.left
	in.workers.Wait()
	in.completeAll()
}

// awaitQuiet lets raft resolve the proposals that it was handed. If raft is shut down with entries
// in its channels, it never resolves their futures (measured), and the clients never learn the
// outcome. While raft is in a disk call it can neither resolve anything nor be stopped, so the wait
// continues.
func (in *instance) awaitQuiet() {
	for {
		select {
		case <-in.quiet:
			return
		case <-time.After(closeGrace):
		}
		if !in.disk.inFlight() {
			return
		}
	}
}

// reportStuck logs the replica that keeps the broker from stopping.
func (in *instance) reportStuck() {
	in.replica.config.Logger.Warn("replica is slow to stop", "topic", in.replica.config.Topic, "partition", in.replica.config.Group.Partition,
		"waits_for_disk", in.disk.inFlight(), "unanswered", in.pending.Load(), "after", closeGrace)
}

// diskCalls counts the disk calls that raft's goroutines have in flight. A nil pointer counts
// nothing.
type diskCalls struct{ count atomic.Int32 }

// begin counts a call until the returned function is called.
func (d *diskCalls) begin() (end func()) {
	if d == nil {
		return func() {}
	}
	d.count.Add(1)
	return func() { d.count.Add(-1) }
}

func (d *diskCalls) inFlight() bool { return d.count.Load() > 0 }

// completeAll waits up to closeGrace for the futures of a stopped raft. Proposals that raft left in
// its channels then get an unknown outcome; see raftutil.EndFutureWith.
func (in *instance) completeAll() {
	done := in.inflight.done()
	if done == nil {
		return
	}
	select {
	case <-done:
	case <-time.After(closeGrace):
		close(in.abandoned)
		<-done
	}
}

// newTransport creates the transport of one raft instance on l.
func (p *Replica) newTransport(l *log.Log, clock *timeouts.Group, roleChanged func()) (*raftgroup.Transport, error) {
	return raftgroup.NewTransport(raftgroup.Config{
		Group: p.config.Group, LocalID: p.config.Local, Logger: p.config.Logger,
		Network: p.config.Network, Heartbeats: p.config.Heartbeats, Catchup: p.config.Throttle.catchup,
		CopyRate: p.config.Throttle.Automatic, CatchupIn: p.config.Throttle.entriesIn.from,
		Timeouts: clock, Links: p.config.Links,

		Source: frames{l}, LastKnownCommitted: l.Applied, Base: l.ReplayBase, TermOf: l.TermOf,
		Behind: l.Behind, SeedEnd: l.SeedEnd, Seed: p.receiveSnapshot,

		OnCommitted: l.NoteCommitted, OnInSync: func() { p.config.OnRoleChange(p) },
		OnLoss: p.proposeBarrier, OnRole: roleChanged,

		Admit: p.admitEntries, AdmitLeader: p.admitLeader, AwaitSync: l.AwaitSync,
		MayCampaign: p.mayCampaign,
		Belongs:     func(id raft.ServerID) bool { return slices.Contains(raftutil.ServerIDs(p.Assignment()), id) },
	})
}
