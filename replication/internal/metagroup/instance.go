package metagroup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment/vfs"
)

// instance is one run of raft in the metadata group.
type instance struct {
	id          raft.ServerID
	raft        *raft.Raft
	transport   *transport.Facade
	stores      datadir.MetaStores
	readyTerm   atomic.Uint64 // the term in which this instance leads and has applied all that came before
	stopped     chan struct{}
	abandoned   chan struct{}  // closed when raft is not going to answer any more
	peerNews    chan struct{}  // capacity 1: a peer said something new
	work        sync.WaitGroup // joined by stop
	campaigning atomic.Bool    // a goroutine of work asks raft for an election, see stand
	resigned    atomic.Uint64  // the last term that it gave up because the disk hung

	mu           sync.Mutex // guards closing against await, and termResigned
	closing      bool
	futures      sync.WaitGroup // waiters for raft's futures
	termResigned chan struct{}  // closed and replaced when a term is given up
}

// futureGrace bounds how long stop waits for raft to answer its futures. Those
// that it forgets at its stop are ended by EndFutureWith.
const futureGrace = time.Second

// cachedEntries is how many of the last entries stay in memory. Raft reads the last one for each
// AppendEntries, also where nothing has happened, and that of a large topic has 70 KiB.
const cachedEntries = 16

// drainGrace is how long stop lets raft take what it was handed. Raft that is shut
// down leaves the futures of what is still in its channels without an answer
// (measured), and with them whoever waits; what it has taken it answers.
const drainGrace = 100 * time.Millisecond

// raftConfig are the settings of the metadata group: ordinary snapshots.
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

func (m *Group) identity(cluster string) datadir.StoreIdentity {
	return datadir.StoreIdentity{Cluster: cluster, Node: int32(m.node.ID()), Incarnation: datadir.HexNumber(m.node.Incarnation())}
}

// createStores makes empty stores for a cluster, durably; founders is how many
// found it, or 0 if this node does not. What may be there is left over from a
// crash before this node became a member, and never took part.
func (m *Group) createStores(cluster string, founders int) (datadir.MetaStores, error) {
	fsys := m.config.FS
	if err := fsys.RemoveAll(m.config.Dir); err != nil {
		return nil, fmt.Errorf("clear the metadata folder: %w", err)
	}
	if err := fsys.MkdirAll(m.config.Dir); err != nil {
		return nil, fmt.Errorf("make the metadata folder: %w", err)
	}
	if err := fsys.SyncDir(m.dataDir()); err != nil {
		return nil, fmt.Errorf("make the metadata folder: %w", err)
	}
	stores, err := m.config.Stores(fsys, m.config.Dir)
	if err != nil {
		return nil, err
	}
	identity := m.identity(cluster)
	identity.Founders = founders
	text, err := json.Marshal(identity)
	if err == nil {
		err = stores.Set(datadir.IdentityKey, text)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("name the metadata store: %w", err), stores.Close())
	}
	return stores, nil
}

// openStores opens the stores of a member; errStaleDisk if they are not those
// that this incarnation took part with. That is said only of what is known to be
// missing or to be somebody else's, for it cannot be undone: this disk would be
// another broker from then on, and what its replicas hold lost. What cannot be
// read now may be read at the next start.
func (m *Group) openStores() (datadir.MetaStores, error) {
	switch _, err := m.config.FS.Stat(m.config.Dir); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %s is lost: %w", errStaleDisk, m.config.Dir, err)
	case err != nil:
		return nil, fmt.Errorf("look for the metadata store: %w", err)
	}
	if !m.node.CleanStop() {
		if err := rewriteFiles(m.config.FS, m.config.Dir); err != nil {
			return nil, fmt.Errorf("make the metadata store durable: %w", err)
		}
	}
	stores, err := m.config.Stores(m.config.FS, m.config.Dir)
	if err != nil {
		return nil, err
	}
	found, err := datadir.ReadIdentity(stores)
	found.Founders = 0
	switch {
	case err != nil && err.Error() != votes.ErrNotFound.Error():
		return nil, errors.Join(fmt.Errorf("read whose the metadata store in %s is: %w", m.config.Dir, err), stores.Close())
	case err != nil || found != m.identity(m.node.ClusterID()):
		lost := fmt.Errorf("%w: %s does not hold the metadata of %s", errStaleDisk, m.config.Dir, m.serverID())
		return nil, errors.Join(lost, stores.Close())
	}
	return stores, nil
}

// rewriteFiles makes the files of a folder durable as they can be read. The process
// before may have ended because a sync of one failed, and then what it holds is only
// in the page cache, where neither raft nor bbolt can tell it from what is stored:
// a vote or an entry that this node vouches for would be gone after a power cut.
// (bbolt syncs the pages of a transaction before it writes the one that names them.)
func rewriteFiles(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		name = filepath.Join(dir, name)
		info, err := fsys.Stat(name)
		if err == nil && info.Mode().IsRegular() {
			err = vfs.Rewrite(fsys, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// startInstance runs raft on the stores, which it owns from here on.
func (m *Group) startInstance(stores datadir.MetaStores) error {
	id := m.serverID()
	facade, err := transport.NewFacade(transport.FacadeConfig{LocalID: id, Network: m.config.Mux, Logger: m.logger,
		Belongs: func(raft.ServerID) bool { return true }}) // brokers that do not are refused when they connect
	if err != nil {
		return errors.Join(err, stores.Close())
	}
	in := &instance{id: id, transport: facade, stopped: make(chan struct{}), abandoned: make(chan struct{}),
		peerNews: make(chan struct{}, 1), termResigned: make(chan struct{})}
	machine := &fsm{group: m, state: metadata.NewState(), commitMoved: facade.CommitMoved}
	stores = &failStop{MetaStores: stores, failed: func(err error) {
		facade.Silence()
		if !diskerr.Unwritten(err) { // else it was stopped while it waited for space
			m.config.Fatal(fmt.Errorf("metadata group: %w", err))
		}
	}, awaitSpace: func(tries int, err error) bool {
		return m.awaitSpace(in, tries, err)
	}, applied: func() uint64 { return max(machine.last.Load(), m.node.MetadataIndex()) }, watch: raftutil.NewStoreWatch(m.disk, func() uint64 { return 0 }, func() { m.onDiskHang(in) })}
	in.stores = stores
	logs, err := raft.NewLogCache(cachedEntries, stores)
	if err == nil {
		in.raft, err = raftutil.NewRaft(m.raftConfig(id), machine, logs, stores, stores.Snapshots(), facade)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start the metadata group: %w", err), facade.Close(), stores.Close())
	}
	facade.Bind(in.raft)
	in.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, ok := o.Data.(raft.LeaderObservation); ok {
			m.notifyLeaderChange()
		}
		return false // nothing is sent; this runs in raft's goroutine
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
	if err := m.config.Router.Register(facade); err != nil {
		return err
	}
	in.work.Go(func() { m.watchLeadership(in) })
	in.work.Go(func() { m.announce(in) })
	return nil
}

// storedVoters reads the voters from the stores of a member, without running raft.
func (m *Group) storedVoters(stores datadir.MetaStores) ([]raft.ServerID, error) {
	id := m.serverID()
	facade, err := transport.NewFacade(transport.FacadeConfig{LocalID: id, Network: m.config.Mux, Logger: m.logger})
	if err != nil {
		return nil, err
	}
	config := m.raftConfig(id)
	config.NoSnapshotRestoreOnStart = true
	machine := &fsm{group: m, state: metadata.NewState()}
	configuration, err := storedConfiguration(config, machine, stores, facade)
	if err = errors.Join(err, facade.Close()); err != nil {
		return nil, fmt.Errorf("read the members of the metadata group: %w", err)
	}
	return raftutil.VoterIDs(configuration.Servers), nil
}

// storedConfiguration turns raft's panic on a disk that fails it into an error.
func storedConfiguration(config *raft.Config, machine raft.FSM, stores datadir.MetaStores, trans raft.Transport) (c raft.Configuration, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("raft could not read its log: %v", cause)
		}
	}()
	// Raft stores the term again even for this. Who only reads must not fail on a full disk.
	return raft.GetConfiguration(config, machine, stores, raft.NewInmemStore(), stores.Snapshots(), trans)
}

// stopInstance stops raft if it runs.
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
	answered := make(chan struct{})
	go func() {
		in.futures.Wait()
		close(answered)
	}()
	wait(answered, drainGrace)
	future := in.raft.Shutdown()
	err := in.transport.Close()
	err = errors.Join(err, future.Error())
	close(in.abandoned)
	in.work.Wait()
	wait(answered, futureGrace)
	return errors.Join(err, in.stores.Close())
}

// wait returns when ch is closed, or after a while.
func wait(ch <-chan struct{}, atMost time.Duration) {
	timer := time.NewTimer(atMost)
	defer timer.Stop()
	select {
	case <-ch:
	case <-timer.C:
	}
}

// await waits for one of raft's futures, until ctx ends or the instance stops.
func (in *instance) await(ctx context.Context, future raft.Future) error {
	raftutil.EndFutureWith(future, in.abandoned)
	return in.awaitCall(ctx, future.Error)
}

// awaitCall is await for a call that waits for raft in the same way, as those do that
// hand it something while it waits for the disk.
func (in *instance) awaitCall(ctx context.Context, call func() error) error {
	done := make(chan error, 1)
	in.mu.Lock()
	if in.closing {
		in.mu.Unlock()
		return raft.ErrRaftShutdown
	}
	letGo := in.termResigned
	in.futures.Go(func() { done <- call() })
	in.mu.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-letGo:
		return ErrControllerResigned
	case <-in.stopped:
		return raft.ErrRaftShutdown
	}
}

// leads reports whether the instance leads and has applied all that came before
// its term, so that its view is at least every acknowledged change.
func (in *instance) leads() bool {
	term := in.readyTerm.Load()
	return term != 0 && term > in.resigned.Load() && in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term
}

// fsm is raft's state machine over metadata.State.
type fsm struct {
	group       *Group
	state       *metadata.State
	commitMoved func()        // the commit index has moved, which the followers should hear of; may be nil
	failed      atomic.Bool   // a command could not be followed; nothing is applied any more
	last        atomic.Uint64 // entry of the log that was applied
}

// applyResponse is what Apply responds to the future.
type applyResponse struct {
	result metadata.Result
	err    error
}

var errFSMStopped = errors.New("the metadata could not be followed any further; the node stops")

// Apply implements raft.FSM. A command that this program does not know ends the
// node: the other replicas may have changed their state by it.
func (f *fsm) Apply(entry *raft.Log) any {
	if f.failed.Load() {
		return applyResponse{err: errFSMStopped}
	}
	result, err := f.state.Apply(entry.Index, entry.Data)
	if err == nil {
		err = f.group.followLevel(f.state.View())
	}
	if err != nil {
		return applyResponse{err: f.stop(err)}
	}
	f.last.Store(entry.Index)
	f.group.publish(f.state.View())
	if f.commitMoved != nil {
		f.commitMoved()
	}
	return applyResponse{result: result}
}

// stop applies nothing any more, and ends the node unless that is closing anyway.
func (f *fsm) stop(err error) error {
	f.failed.Store(true)
	if !errors.Is(err, raftutil.ErrClosed) {
		f.group.config.Fatal(fmt.Errorf("metadata group: %w", err))
	}
	return err
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.failed.Load() {
		return nil, errFSMStopped
	}
	return fsmSnapshot{f.state.View()}, nil
}

// Restore implements raft.FSM. Whatever runs relies on a topic's partitions staying what they are,
// so a snapshot that has forgotten some ends the node. The next start begins with that snapshot,
// and sets their folders aside.
func (f *fsm) Restore(from io.ReadCloser) error {
	defer from.Close()
	if f.failed.Load() {
		return errFSMStopped
	}
	before := f.state.View()
	err := f.state.Restore(from)
	if topic, forgot := f.state.View().Forgot(before); forgot {
		err = fmt.Errorf("%w (it lacks partitions of topic %s; started again, this broker keeps their folders in quarantine/)", ErrLeaderLacksHistory, topic)
	}
	if err == nil {
		err = f.group.followLevel(f.state.View())
	}
	if err != nil {
		return f.stop(err)
	}
	f.group.publish(f.state.View())
	return nil
}

// fsmSnapshot is one view, which never changes.
type fsmSnapshot struct{ view *metadata.View }

// Persist implements raft.FSMSnapshot.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.view.WriteSnapshot(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (fsmSnapshot) Release() {}
