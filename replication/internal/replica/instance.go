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

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/planted"
)

// maxAppendEntries is how many entries one AppendEntries, and nearly one
// StoreLogs, holds at most; the transport bounds them by bytes too.
const maxAppendEntries = 256

// raftConfig are the settings that the adapters rely on (docs/internals/raft.md#adapters): raft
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

// instance is one run of raft for a replica. It is never used again once
// closed; the partition starts another on the same log.
type instance struct {
	partition *Replica
	raft      *raft.Raft
	transport *transport.GroupTransport
	store     *logStore

	gate    sync.Mutex // guards closing and inside, and the closing of left and quiet
	closing bool
	inside  int           // callers of apply
	left    chan struct{} // closed when it is closing and inside is 0
	quiet   chan struct{} // closed when it is closing, and inside and pending are 0

	abandoned chan struct{} // closed when raft is not going to answer any more

	resigned       atomic.Uint64 // the last term that it gave up because the disk hung
	disk           diskCalls
	inflight       inflightProposals     // what raft was handed
	pending        atomic.Int64          // proposals handed over and not answered
	failure        atomic.Pointer[error] // why StoreLogs poisoned it
	electSuccessor func()                // has another replica elected, if it was poisoned as a leader; else nil
	role           roleWatch
	workers        sync.WaitGroup // followRole
	once           sync.Once
}

// newInstance starts raft on the partition's log as it is.
func (p *Replica) newInstance() (in *instance, err error) {
	in = &instance{
		partition: p,
		left:      make(chan struct{}),
		quiet:     make(chan struct{}),
		abandoned: make(chan struct{}),
	}
	in.inflight.complete = in.complete
	l := p.Log() // for the life of the instance
	p.configure(l)
	if in.transport, err = p.newTransport(l, in.roleChanged); err != nil {
		return nil, err
	}
	p.probation.applyTo(in.transport)
	in.store = &logStore{log: l, proposals: p.proposals, disk: &in.disk, space: p.config.Space, observer: p.config.Observer, failed: in.poisoned,
		watch:    raftutil.NewStoreWatch(p.config.Disk, l.Steps, in.diskHangs),
		appended: func(done *Proposal) { p.queue.release(len(done.frame)) }}
	snapshots := &snapshotStore{log: l, checkpoint: l.AppliedState()}
	machine := &fsm{log: l, disk: &in.disk, moved: in.moved, stop: p.poisoned}
	if p.config.Tidy != nil {
		machine.trimmed = func() { p.config.Tidy(p) }
	}
	stable := stableStore{p.config.Stable, &in.disk, &in.store.poisoned, &snapshots.started, in.termFailed}
	config := raftConfig(p.config.Local, p.config.Timings, raftutil.Logger(p.config.Logger, p.config.Topic, p.config.Group.Partition))
	in.raft, err = raftutil.NewRaft(config, machine, in.store, stable, snapshots, in.transport)
	if err != nil {
		in.transport.Close()
		return nil, fmt.Errorf("start raft of %s/%d: %w", p.config.Topic, p.config.Group.Partition, err)
	}
	snapshots.started.Store(true)
	in.transport.Bind(in.raft)
	if err := p.config.Register(in.transport); err != nil {
		return nil, errors.Join(err, in.raft.Shutdown().Error())
	}
	return in, nil // its role is followed once it is the current one
}

// enter registers a caller of apply; false once the instance is closing.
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
	in.emptiedLocked()
}

// emptiedLocked tells a closing instance who has gone. It is called after each
// change of what it looks at.
func (in *instance) emptiedLocked() {
	if !in.closing || in.inside > 0 {
		return
	}
	closeOnce(in.left)
	if in.pending.Load() == 0 {
		closeOnce(in.quiet)
	}
}

// closeOnce closes a channel that only the caller's lock guards.
func closeOnce(ch chan struct{}) {
	select {
	case <-ch:
	default:
		close(ch)
	}
}

// apply hands a proposal to raft, in order; the answer comes through the future.
func (in *instance) apply(proposal *Proposal) {
	if planted.CheckBeforeApply && in.checkedEarly(proposal) {
		return
	}
	in.inflight.beginApply(proposal)
	var future raft.Future
	if proposal.barrier {
		future = in.raft.Barrier(0)
	} else {
		handle := binary.BigEndian.AppendUint64(nil, in.partition.proposals.add(proposal))
		future = in.raft.ApplyLog(raft.Log{Data: proposal.frame, Extensions: handle}, 0)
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
		in.partition.settle(p.proposal, result, err)
	}
	in.pending.Add(-1)
	in.gate.Lock()
	defer in.gate.Unlock()
	in.emptiedLocked()
}

// barrierPassed makes the leader ready in the term in which the barrier was
// appended, if that is still its term: a barrier queued in one term may commit
// in a later one.
func (in *instance) barrierPassed(future raft.Future) {
	if future.Error() != nil {
		return
	}
	// The state machine sees neither the no-op nor the barrier.
	in.transport.CommitMoved()
	indexed, ok := future.(raft.IndexFuture)
	if !ok {
		return
	}
	seen := in.partition.leadership.Load() // before raft's state: see ready
	info, err := in.partition.Log().Info(segment.Index(indexed.Index()))
	if err != nil || in.raft.State() != raft.Leader || in.raft.CurrentTerm() != uint64(info.Term) {
		return
	}
	if seen.Leader && !seen.Ready && seen.Term == info.Term {
		in.partition.markReady(seen)
	}
}

// moved follows the state machine: what was applied was committed, which the
// followers should hear of soon. A replica that applies something needs no seed.
func (in *instance) moved() {
	in.transport.CommitMoved()
	if p := in.partition; p.stagingExists.Load() && p.config.Tidy != nil {
		p.config.Tidy(p)
	}
}

// termFailed ends the broker: a term that cannot be stored is a disk that cannot
// be trusted. Where it only had no space nothing was stored, and the replica starts again.
func (in *instance) termFailed(err error) {
	in.transport.Silence()
	if diskerr.NoSpace(err) && !diskerr.Fatal(err) {
		in.partition.config.Space.ReleaseSpare()
		in.failure.Store(&err)
		in.partition.replaceInstance(err)
		return
	}
	in.partition.config.Fatal(err)
	in.partition.replaceInstance(nil)
}

// poisoned keeps the instance from acting any further.
func (in *instance) poisoned(err error) {
	if errors.Is(err, log.ErrNoSpace) {
		in.electSuccessor = in.findSuccessor() // while it still knows what the others have
	}
	in.failure.Store(&err)
	in.transport.Silence()
	in.partition.poisoned(err)
}

// closeGrace bounds how long close waits for raft to answer what it has, unless
// raft waits for the disk; it is also when close says that it waits.
const closeGrace = 2 * time.Second

// close stops raft and joins everything the instance started. It waits for a disk
// that does not answer as long as it takes, and says so: raft's goroutines cannot
// be joined before.
func (in *instance) close() {
	in.once.Do(in.shutdown)
}

func (in *instance) shutdown() {
	report := time.AfterFunc(closeGrace, in.reportStuck)
	defer report.Stop()
	in.gate.Lock()
	in.closing = true
	in.emptiedLocked()
	in.gate.Unlock()
	in.awaitQuiet()
	done := in.raft.Shutdown()
	in.transport.Close()
	if err := done.Error(); err != nil {
		in.partition.config.Logger.Warn("raft did not stop cleanly", "topic", in.partition.config.Topic, "err", err)
	}
	in.inflight.release()
	<-in.left
	in.workers.Wait()
	in.completeAll()
}

// awaitQuiet lets raft answer what it was handed: shut down with entries in its
// channels it leaves their futures without an answer (measured), and their clients
// never learn what became of them. While raft is in a call to the disk it can
// answer nothing, and could not be stopped either.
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

// reportStuck names the replica that keeps the broker from stopping.
func (in *instance) reportStuck() {
	in.partition.config.Logger.Warn("replica is slow to stop", "topic", in.partition.config.Topic, "partition", in.partition.config.Group.Partition,
		"waits_for_disk", in.disk.inFlight(), "unanswered", in.pending.Load(), "after", closeGrace)
}

// diskCalls counts what raft's goroutines have under way with the disk. The nil
// pointer counts nothing.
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

// completeAll waits for the answers that a stopped raft gave to what it was handed, for closeGrace.
// What it has left in its channels is unknown then, see EndFutureWith.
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

// newTransport makes the transport of one raft instance on a log of the partition.
func (p *Replica) newTransport(l *log.Log, roleChanged func()) (*transport.GroupTransport, error) {
	return transport.NewGroupTransport(transport.GroupConfig{
		Group: p.config.Group, LocalID: p.config.Local, Network: p.config.Network, Source: frames{l}, LastKnownCommitted: l.Applied,
		Base: l.ReplayBase, TermOf: l.TermOf, OnCommitted: l.NoteCommitted, Catchup: p.config.Copying.catchup, Behind: l.Behind, SeedEnd: l.SeedEnd, Seed: p.seed,
		Heartbeats: p.config.Heartbeats, OnInSync: func() { p.config.Announce(p) }, OnLoss: p.proposeBarrier, OnRole: roleChanged, Logger: p.config.Logger,
		Admit:   p.admitEntries,
		Belongs: func(id raft.ServerID) bool { return slices.Contains(raftutil.ServerIDs(p.Assignment()), id) },
	})
}
