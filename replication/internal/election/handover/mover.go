package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Errors of a leadership transfer.
var (
	// ErrNoLeader means that no ready leader is known that could transfer its leadership.
	ErrNoLeader = errors.New("the partition has no leader that is known here")
	// ErrOtherLeader means that the old leader stepped down, and another replica than the target
	// was elected.
	ErrOtherLeader = errors.New("another replica was elected")
)

const (
	// minHandOvers is how many leaderships a stopping broker transfers concurrently. Each partition
	// lacks a leader during its election, and concurrent elections compete for disks and processors.
	minHandOvers = 4
	// maxHandOverRounds is about how many such batches follow each other. A broker that leads
	// thousands of partitions uses larger batches.
	maxHandOverRounds = 64
)

// Mover transfers leaderships. All methods may be called concurrently.
type Mover struct {
	config Config
	// transferring is a semaphore of one: each transfer leaves its partition without a leader for a
	// moment, and the clients of the other partitions should not notice.
	transferring chan struct{}
	stopping     atomic.Bool   // HandOverAll was called
	wake         chan struct{} // capacity 1
}

// NewMover returns a node's mover.
func NewMover(config Config) *Mover {
	return &Mover{config: config, transferring: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
}

// Move makes the in-sync replica on a node the leader of a partition. Only the leader can transfer
// its leadership, so any other node forwards the request. Move returns once this node has heard of
// the new leader, and at once if that replica leads already.
func (m *Mover) Move(ctx context.Context, group transport.GroupID, to metadata.NodeID) error {
	info, known := m.config.Leaders.Leader(group.Topic, group.Partition)
	var err error
	switch {
	case !known:
		return ErrNoLeader
	case info.Node == to:
		return nil
	case info.Node == m.config.Node:
		err = m.Transfer(ctx, group, to)
	default:
		_, err = m.config.Peers.Call(ctx, info.Node, transport.Control, transport.MethodMoveLeader, raftutil.EncodeGroupAndNode(group, to))
		err = replica.TransferError(err)
	}
	if err != nil {
		return fmt.Errorf("move leadership from node %d to node %d: %w", info.Node, to, err)
	}
	return m.awaitLeader(ctx, group, info.Term, to)
}

// Transfer hands a leadership of this node to another node, and does not wait for the election.
func (m *Mover) Transfer(ctx context.Context, group transport.GroupID, to metadata.NodeID) error {
	c := &m.config
	p, ok := c.Replicas.Get(group)
	if !ok || !p.Leadership().Ready {
		return replica.ErrNotLeader
	}
	select {
	case m.transferring <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	case <-c.Closed:
		return raftutil.ErrClosed
	}
	defer func() { <-m.transferring }()
	// The leader would wait in vain for a replica that lags far, and hold its writes meanwhile.
	if to == c.Node || !slices.Contains(p.InSyncNodes(c.Peers.Up), to) {
		return replica.ErrNotInSync
	}
	return p.Transfer(ctx, to, c.Peers.Up)
}

// Successors returns the brokers that could take a leadership of this node, the best first.
func (m *Mover) Successors(p *replica.Replica) []metadata.NodeID {
	c := &m.config
	nodes := slices.DeleteFunc(p.InSyncNodes(c.Peers.Up), func(node metadata.NodeID) bool { return node == c.Node })
	slices.SortStableFunc(nodes, func(a, b metadata.NodeID) int { return cmp.Compare(c.Ranking.Of(a), c.Ranking.Of(b)) })
	return nodes
}

// awaitLeader waits until this node knows a leader of a later term than after.
func (m *Mover) awaitLeader(ctx context.Context, group transport.GroupID, after segment.Term, want metadata.NodeID) error {
	changed := make(chan struct{}, 1)
	defer m.config.Leaders.Watch(changed)()
	for {
		info, known := m.config.Leaders.Leader(group.Topic, group.Partition)
		switch {
		case known && info.Term > after && info.Node == want:
			return nil
		case known && info.Term > after:
			return fmt.Errorf("%w: node %d leads", ErrOtherLeader, info.Node)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for node %d to lead: %w", want, ctx.Err())
		case <-m.config.Closed:
			return raftutil.ErrClosed
		}
	}
}

// Handle serves transport.MethodMoveLeader.
func (m *Mover) Handle(r *transport.Request) {
	group, to, err := raftutil.DecodeGroupAndNode(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), timing.Handover)
	defer cancel()
	if err := m.Transfer(ctx, group, to); err != nil {
		r.ReplyError(replica.TransferRejection(err))
		return
	}
	r.Reply()
}

// HandOver transfers a leadership of this node to the best follower that is caught up.
func (m *Mover) HandOver(ctx context.Context, p *replica.Replica) error {
	return p.Transfer(ctx, raftutil.NoLeader, m.config.Peers.Up)
}

// HandOverAll begins a shutdown: it hands every leadership over, as far as that works until ctx
// ends. From then on this node accepts no leadership, of a partition or of the metadata group, and
// starts no election in a partition, because other brokers may be balancing leaders at that moment.
// A second call tries again.
func (m *Mover) HandOverAll(ctx context.Context) {
	c := &m.config
	c.Peers.Handle(transport.MethodRaftHandOver, func(r *transport.Request) {
		r.ReplyError(replica.TransferRejection(replica.ErrStopping))
	})

	m.handOverEach(ctx)
	if repeated := m.stopping.Swap(true); repeated {
		return
	}

	// The second pass is for those whose followers were busy.
	if errs := m.handOverEach(ctx); len(errs) > 0 {
		c.Logger.Warn("leadership stays until the stop", "partitions", len(errs), "err", errs[0])
	}
}

// handOverEach retires all replicas, and tries once to hand each leadership over. It returns the failures.
func (m *Mover) handOverEach(ctx context.Context) []error {
	c := &m.config
	var led []*replica.Replica
	for _, p := range c.Replicas.All() {
		p.Retire()
		if len(p.Assignment()) > 1 && p.Leadership().Leader {
			led = append(led, p)
		}
	}

	// The busy partitions go first, because the time may not suffice for all.
	priority.Sort(c.Order, led, (*replica.Replica).ID)
	errs := syncutil.ParallelUpTo(handOvers(len(led)), led, func(p *replica.Replica) error {
		if err := m.HandOver(ctx, p); err != nil {
			return fmt.Errorf("%s/%d: %w", p.Topic(), p.ID().Partition, err)
		}
		return nil
	})
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// handOvers returns how many of so many leaderships are transferred concurrently.
func handOvers(led int) int { return max(minHandOvers, led/maxHandOverRounds) }
