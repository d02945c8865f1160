package raftgroup

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// localReplica is this node's member of the group: the raft instance, the way into its queue, and the
// lifetime of the transport. Every other part of a Transport has a pointer to it.
type localReplica struct {
	config   Config
	consumer chan raft.RPC
	bound    atomic.Pointer[Instance]
	inbound  atomic.Int32 // requests of peers that await a response

	ctx    context.Context // ends with Close and Silence
	cancel context.CancelCauseFunc
	work   sync.WaitGroup // goroutines of this transport

	// mu guards isClosed, and also the leadership with its followers, because they start goroutines
	// only while the transport is open. Raft is never waited for under it.
	mu       sync.Mutex
	isClosed bool
}

// instance returns the raft instance, nil before Bind.
func (l *localReplica) instance() Instance {
	if bound := l.bound.Load(); bound != nil {
		return *bound
	}
	return nil
}

// leads reports whether the instance leads in term. Once true, it stays true until the instance
// steps down for good, since a term is led only once. Before Bind it trusts raft and reports true.
func (l *localReplica) leads(term uint64) bool {
	instance := l.instance()
	return instance == nil || instance.State() == raft.Leader && instance.CurrentTerm() == term
}

// isMember reports whether the replica is in the latest configuration. Before Bind it trusts raft
// and reports true.
func (l *localReplica) isMember(id raft.ServerID) bool {
	_, member := l.suffrage(id)
	return member || l.instance() == nil
}

// suffrage returns the role of a replica in the latest configuration.
func (l *localReplica) suffrage(id raft.ServerID) (raft.ServerSuffrage, bool) {
	instance := l.instance()
	if instance == nil {
		return raft.Nonvoter, false
	}
	for _, server := range instance.GetConfiguration().Configuration().Servers {
		if server.ID == id {
			return server.Suffrage, true
		}
	}
	return raft.Nonvoter, false
}

// otherVoters returns the group's other voters, and how many of them form a majority with this
// replica.
func (l *localReplica) otherVoters() (others []raft.ServerID, needed int) {
	instance := l.instance()
	if instance == nil {
		return nil, 1 // no voter is known, so there is no majority
	}
	count := 0
	for _, server := range instance.GetConfiguration().Configuration().Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		count++
		if server.ID != l.config.LocalID {
			others = append(others, server.ID)
		}
	}
	needed = count/2 + 1
	if len(others) < count {
		needed-- // this replica votes
	}
	return others, needed
}

// envelope returns the envelope of a request to a replica.
func (l *localReplica) envelope(target raft.ServerID) envelope {
	return envelope{group: l.config.Group, target: target, sender: l.config.LocalID}
}

// form returns what the entries of this group carry: frames or raft's own data.
func (l *localReplica) form() uint8 {
	if l.config.Source != nil {
		return formFrames
	}
	return formData
}

// spawn runs f in a goroutine that Close joins, unless the transport is closed.
func (l *localReplica) spawn(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isClosed {
		l.work.Go(f)
	}
}

// deliver hands a request to raft and returns its response.
func (l *localReplica) deliver(ctx context.Context, rpc raft.RPC) (any, error) {
	answers := make(chan raft.RPCResponse, 1) // raft must not wait for us
	rpc.RespChan = answers
	if ctx.Err() != nil { // if raft were ready too, select would choose at random
		return nil, ctx.Err()
	}
	if err := l.acquire(ctx); err != nil {
		return nil, err
	}
	defer l.release()

	select {
	case l.consumer <- rpc:
	case <-l.ctx.Done():
		return nil, ErrGroupClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case answer := <-answers:
		return answer.Response, answer.Error
	case <-l.ctx.Done():
		return nil, ErrGroupClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// sleep waits for a time, unless ctx ends or the transport closes.
func (l *localReplica) sleep(ctx context.Context, length time.Duration) error {
	if length <= 0 {
		return nil
	}

	timer := time.NewTimer(length)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-l.ctx.Done():
		return ErrGroupClosed
	}
}

// awaitSync waits until the local log has synced the entries that a request vouches for. Raft counts
// them as stored here, both when a follower acknowledges them and when a later leader asks.
func (l *localReplica) awaitSync(ctx context.Context, args *raft.AppendEntriesRequest) error {
	return l.awaitSyncThrough(ctx, args.PrevLogEntry+uint64(len(args.Entries)))
}

// awaitSyncThrough waits until the local log has synced the entries up to an index.
func (l *localReplica) awaitSyncThrough(ctx context.Context, index uint64) error {
	if l.config.AwaitSync == nil || planted.NoLeaderSyncWait {
		return nil
	}
	return l.config.AwaitSync(ctx, segment.Index(index))
}

// reaches reports whether a node is connected, and was heard lately.
func (l *localReplica) reaches(node metadata.NodeID) bool {
	return l.config.Network.Up(node) && l.config.Network.Silence(node) < timing.Silence
}

// timed returns the raft instance if the transport keeps its time, and otherwise nil.
func (l *localReplica) timed() timedInstance {
	if l.config.Timeouts == nil {
		return nil
	}
	r, _ := l.instance().(timedInstance)
	return r
}
