package metagroup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// instance is one run of Raft in the metadata group. Each incarnation of the disk has a new one.
type instance struct {
	// These are set by startInstance and never reassigned.
	id        raft.ServerID
	logger    *slog.Logger
	raft      *raft.Raft
	transport *raftgroup.Transport
	stores    datadir.MetaStores
	stopped   chan struct{}  // closed when stop begins
	abandoned chan struct{}  // closed when Raft will complete no more futures
	peerNews  chan struct{}  // capacity 1; wakes the announcer when a peer's state has changed
	work      sync.WaitGroup // the instance's goroutines; stop joins them

	readyTerm   atomic.Uint64 // the term in which it leads, once past the barrier; else 0
	resigned    atomic.Uint64 // the last term that it resigned because the disk hung
	campaigning atomic.Bool   // a goroutine of StartElection is asking Raft for an election

	mu           sync.Mutex     // guards closing and termResigned, and additions to futures
	closing      bool           // stop has begun: no goroutine may be added
	futures      sync.WaitGroup // the goroutines that wait for Raft's futures
	termResigned chan struct{}  // closed and replaced when a term is resigned
}

// futureGrace bounds how long stop waits for Raft to complete its futures. raftutil.EndFutureWith
// ends those that Raft drops at its shutdown.
const futureGrace = time.Second

// cachedEntries is how many of the last entries stay in memory. Raft reads the last one for each
// AppendEntries, even when idle, and the entry of a large topic has 70 KiB.
const cachedEntries = 16

// drainGrace is how long stop lets Raft dequeue what it was handed. After a shutdown, Raft never
// completes the futures that are still in its channels (measured), which would block their waiters.
// It does complete those that it has dequeued.
const drainGrace = 100 * time.Millisecond

// raftConfig returns Raft's settings for the metadata group, which takes ordinary snapshots.
func (m *Group) raftConfig(id raft.ServerID) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = id
	config.HeartbeatTimeout = m.config.Timings.Heartbeat
	config.ElectionTimeout = m.config.Timings.Election
	config.LeaderLeaseTimeout = m.config.Timings.Lease
	config.CommitTimeout = m.config.Timings.Commit
	config.SnapshotThreshold = m.config.SnapshotEntries
	config.TrailingLogs = m.config.SnapshotEntries
	config.ShutdownOnRemove = false
	config.NoLegacyTelemetry = true
	config.Logger = raftutil.Logger(m.logger, "metadata", 0)
	return config
}

// startInstance runs Raft on the stores, and takes ownership of them.
func (m *Group) startInstance(stores datadir.MetaStores) error {
	id := m.serverID()
	var in *instance
	watch := raftutil.NewStoreWatch(m.disk.health, func() uint64 { return 0 }, func() { m.onDiskHang(in) })
	watch.Usual = m.disk.ownWriteTime

	trans, err := raftgroup.NewTransport(raftgroup.Config{LocalID: id, Network: m.config.Mux, Logger: m.logger, Storing: watch.Storing,
		// the handshake rejects all other brokers
		Belongs: func(raft.ServerID) bool { return true }})
	if err != nil {
		return errors.Join(err, stores.Close())
	}
	if m.node.State().Restored {
		// It votes only for the longest log of all voters, as a replica on hard probation does. Two
		// older disks would otherwise be a majority against the newest.
		longest := m.restored.longestEnd()
		trans.VoteFrom(longest.Term, longest.Index)
	}
	in = &instance{id: id, logger: m.logger, transport: trans, stopped: make(chan struct{}), abandoned: make(chan struct{}),
		peerNews: make(chan struct{}, 1), termResigned: make(chan struct{})}
	machine := &fsm{group: m, state: metadata.NewState(), commitMoved: trans.CommitMoved}
	stores = &failStop{
		MetaStores: stores,
		failed: func(err error) {
			trans.Silence()
			if !diskerr.Unwritten(err) { // else it was stopped while it waited for space
				m.config.Fatal(fmt.Errorf("metadata group: %w", err))
			}
		},
		awaitSpace: func(tries int, err error) bool { return m.awaitSpace(in, tries, err) },
		applied:    func() uint64 { return max(machine.last.Load(), m.node.MetadataIndex()) },
		watch:      watch,
		took:       m.disk.writes.noteOwn,
	}
	in.stores = stores
	logs, err := raft.NewLogCache(cachedEntries, stores)
	if err == nil {
		in.raft, err = raftutil.NewRaft(m.raftConfig(id), machine, logs, stores, stores.Snapshots(), timedVotes{trans, m})
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start the metadata group: %w", err), trans.Close(), stores.Close())
	}
	trans.Bind(in.raft)
	in.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, ok := o.Data.(raft.LeaderObservation); ok {
			m.notifyLeaderChange()
		}
		return false // send nothing; this runs in Raft's goroutine
	}))
	m.logger.Debug("metadata replica runs", "server", id)
	m.mu.Lock()
	closed := m.closed
	if !closed {
		m.instance = in
	}
	m.mu.Unlock()
	if closed {
		return errors.Join(raftutil.ErrClosed, in.stop())
	}
	if err := m.config.Router.Register(trans); err != nil {
		return err
	}
	in.work.Go(func() { m.watchLeadership(in) })
	in.work.Go(func() { in.stretchElections(&m.disk, m.config.Timings.Election) })
	in.work.Go(newAnnouncer(m, in).run)
	return nil
}

// stopInstance stops Raft if it runs.
func (m *Group) stopInstance() error {
	m.mu.Lock()
	in := m.instance
	m.instance = nil
	m.mu.Unlock()
	if in == nil {
		return nil
	}
	return in.stop()
}

// stop ends the instance in the order of docs/internals/transport.md#shutdown.
func (in *instance) stop() error {
	in.mu.Lock()
	in.closing = true
	in.mu.Unlock()
	close(in.stopped)
	completed := make(chan struct{})
	go func() {
		in.futures.Wait()
		close(completed)
	}()
	wait(completed, drainGrace)
	future := in.raft.Shutdown()
	err := in.transport.Close()
	err = errors.Join(err, future.Error())
	close(in.abandoned)
	in.work.Wait()
	wait(completed, futureGrace)
	return errors.Join(err, in.stores.Close())
}

// wait returns when ch is closed, or after atMost.
func wait(ch <-chan struct{}, atMost time.Duration) {
	timer := time.NewTimer(atMost)
	defer timer.Stop()
	select {
	case <-ch:
	case <-timer.C:
	}
}

// await waits for one of Raft's futures, until ctx ends or the instance stops or resigns.
func (in *instance) await(ctx context.Context, future raft.Future) error {
	raftutil.EndFutureWith(future, in.abandoned)
	return in.awaitCall(ctx, future.Error)
}

// awaitCall is await for a call that can block on Raft, as Raft.Apply does while Raft waits for the
// disk.
func (in *instance) awaitCall(ctx context.Context, call func() error) error {
	done := make(chan error, 1)
	in.mu.Lock()
	if in.closing {
		in.mu.Unlock()
		return raft.ErrRaftShutdown
	}
	termResigned := in.termResigned
	in.futures.Go(func() { done <- call() })
	in.mu.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-termResigned:
		return ErrControllerResigned
	case <-in.stopped:
		return raft.ErrRaftShutdown
	}
}

// leads reports whether the instance leads and has applied all entries of earlier terms, so that
// its view holds every acknowledged change.
func (in *instance) leads() bool {
	term := in.readyTerm.Load()
	return term != 0 && term > in.resigned.Load() && in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term
}

// voters returns the voters according to this replica's log.
func (in *instance) voters() []raft.ServerID {
	return raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers)
}

// groupUp returns this replica's log end, term and leader.
func (in *instance) groupUp() (raftgroup.GroupUp, error) {
	last := in.raft.LastIndex()
	term, err := termOf(in.stores, last)
	if err != nil {
		return raftgroup.GroupUp{}, err
	}
	return raftgroup.GroupUp{Replica: in.id, LastTerm: segment.Term(term), LastIndex: segment.Index(last),
		Term: segment.Term(in.raft.CurrentTerm()), Leader: in.leader()}, nil
}

// termOf returns the term of an entry, which a snapshot may have replaced.
func termOf(stores datadir.MetaStores, index uint64) (uint64, error) {
	if index == 0 {
		return 0, nil
	}
	var entry raft.Log
	err := stores.GetLog(index, &entry)
	if err == nil {
		return entry.Term, nil
	}
	snapshots, listErr := stores.Snapshots().List()
	if listErr != nil || len(snapshots) == 0 || snapshots[0].Index != index {
		return 0, err
	}
	return snapshots[0].Term, nil
}
