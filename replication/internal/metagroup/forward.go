package metagroup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// ErrControllerResigned is returned for a change on a node that resigned as leader of the metadata
// group because its disk hangs. The caller should ask another node: this one does not learn who
// leads now. The change may still take effect, as when Kafka's active controller resigns.
var ErrControllerResigned = errors.New("this node gave up leading the metadata group: its disk hangs")

// ErrMetadataUnavailable is returned for a change or a read to which the metadata group did not
// respond in time. A change may have taken effect or may still do so, at most once.
var ErrMetadataUnavailable = errors.New("the metadata group did not answer in time")

const (
	// maxOpenCalls bounds this node's changes in flight, and thus the results that the state
	// machine keeps for its session.
	maxOpenCalls = 256
	// largeCommand is the size in bytes above which a command, such as a topic of thousands of
	// partitions, does not share a connection with votes and heartbeats.
	largeCommand = 64 << 10
)

// callTable assigns sequence numbers to the changes of this process, so that the state machine can
// recognize a retry.
type callTable struct {
	slots chan struct{} // semaphore of maxOpenCalls

	mu   sync.Mutex          // guards the fields below
	last uint64              // the last number assigned
	open map[uint64]struct{} // the numbers in flight
}

func newCallTable() *callTable {
	return &callTable{slots: make(chan struct{}, maxOpenCalls), open: map[uint64]struct{}{}}
}

// begin assigns a sequence number, blocking while maxOpenCalls are in flight. All changes below
// done have completed.
func (t *callTable) begin(ctx context.Context) (sequence, done uint64, err error) {
	select {
	case t.slots <- struct{}{}:
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last++
	t.open[t.last] = struct{}{}
	done = t.last
	for n := range t.open {
		done = min(done, n)
	}
	return t.last, done, nil
}

func (t *callTable) end(sequence uint64) {
	t.mu.Lock()
	delete(t.open, sequence)
	t.mu.Unlock()
	<-t.slots
}

// Change commits a command from any node, and returns its result and log index. It retries at the
// group's leader until that responds or ctx ends; the command takes effect at most once. Change
// returns after this node's own view has applied the index. It waits while the cluster is below the floor.
//
// A *metadata.Refusal means that nothing was changed. ErrMetadataUnavailable leaves the outcome
// unknown. So does ErrControllerResigned, which is returned without retries.
func (m *Group) Change(ctx context.Context, cmd metadata.Command) (metadata.Result, uint64, error) {
	if err := m.awaitSkippedIDs(ctx); err != nil {
		return metadata.Result{}, 0, err
	}
	if err := m.AwaitFloor(ctx); err != nil {
		return metadata.Result{}, 0, err
	}
	return m.commit(ctx, cmd)
}

// commit does the work of Change, also below the floor, and before a restored disk has skipped its ids.
func (m *Group) commit(ctx context.Context, cmd metadata.Command) (metadata.Result, uint64, error) {
	var none metadata.Result
	if err := m.WaitView(ctx, m.registeredIn); err != nil {
		return none, 0, fmt.Errorf("%w: this node is not registered: %w", ErrMetadataUnavailable, err)
	}
	if err := m.checkSetLevel(ctx, cmd); err != nil {
		return none, 0, err
	}
	sequence, done, err := m.calls.begin(ctx)
	if err != nil {
		return none, 0, fmt.Errorf("%w: %w", ErrMetadataUnavailable, err)
	}
	defer m.calls.end(sequence)
	origin := metadata.Origin{Node: m.node.ID(), Session: m.Session(), Sequence: sequence, Done: done}
	command, err := m.View().EncodeCommand(origin, cmd)
	if err != nil {
		return none, 0, err
	}
	result, err := m.changeUntil(ctx, command)
	if err != nil {
		return none, 0, err
	}
	if err := result.Err(); err != nil {
		return result, result.Index, err
	}
	if err := m.WaitView(ctx, func(v *metadata.View) bool { return v.Index() >= result.Index }); err != nil {
		return result, result.Index, fmt.Errorf("%w: the change was made at index %d, which this node has not applied: %w", ErrMetadataUnavailable, result.Index, err)
	}
	return result, result.Index, nil
}

// changeUntil retries an encoded command until the leader responds or this node has resigned.
func (m *Group) changeUntil(ctx context.Context, command []byte) (result metadata.Result, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err = m.retry(ctx, func(once context.Context) error {
		result, err = m.attempt(once, command)
		if err != nil && m.hasResigned() {
			cancel()
			return ErrControllerResigned
		}
		return err
	})
	return result, err
}

// retry calls attempt until it succeeds, ctx ends or the group closes. A change of leader ends the
// backoff. Every error of an attempt is treated as transient.
func (m *Group) retry(ctx context.Context, attempt func(context.Context) error) error {
	moved := make(chan struct{}, 1)
	defer m.leaderWatchers.Watch(moved)()
	backoff := syncutil.Backoff{Min: minRetry, Max: maxRetry}
	for {
		once, cancel := context.WithTimeout(ctx, m.disk.stretch(timing.MajorityCall))
		stop := context.AfterFunc(m.ctx, cancel)
		err := attempt(once)
		stop()
		cancel()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(backoff.Next()):
		case <-moved:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w (last: %w)", ErrMetadataUnavailable, ctx.Err(), err)
		case <-m.ctx.Done():
			return fmt.Errorf("%w: %w", raftutil.ErrClosed, err)
		}
	}
}

// attempt sends a command to the leader, which may be this node.
func (m *Group) attempt(ctx context.Context, command []byte) (metadata.Result, error) {
	reply, err := m.callLeader(ctx, transport.MethodMetaChange, command, m.applyChange)
	if err != nil {
		return metadata.Result{}, err
	}
	return metadata.DecodeResult(reply)
}

// callLeader sends a request to the group's leader, or calls local if this node leads.
func (m *Group) callLeader(ctx context.Context, method transport.Method, body []byte, local serveFunc) ([]byte, error) {
	node, known := m.liveLeader()
	switch {
	case !known && m.hasResigned():
		return nil, ErrControllerResigned
	case !known:
		return nil, errNoLeader
	case node == m.node.ID():
		return local(ctx, m.node.Identity(), body)
	}
	class := transport.Control
	if len(body) > largeCommand {
		class = transport.Bulk
	}
	return m.config.Mux.Call(ctx, node, class, method, body)
}

var errNoLeader = errors.New("the metadata group has no leader that this node knows")
