package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// ErrNoSuccessor means that no other replica holds everything that this leader does.
var ErrNoSuccessor = errors.New("no other replica is in step with the leader")

// Transfer moves leadership to the replica on node to, or to the best caught-up one if to is
// raftutil.NoLeader. It holds the queue, lets the successor catch up, tells it to campaign, and
// releases the queue if the successor did not win. Raft's own transfer would reject every Apply for
// up to an election timeout (docs/internals/failover.md#forced-elections). If Transfer returns nil,
// this replica no longer leads.
func (p *Replica) Transfer(ctx context.Context, to metadata.NodeID, up func(metadata.NodeID) bool) error {
	in := p.current()
	if in == nil || !p.Leadership().Leader {
		return nil
	}
	if err := p.holdQueue(ctx); err != nil {
		return err
	}
	defer p.releaseQueue()
	began, role := time.Now(), p.Leadership()
	if !role.Leader {
		return nil
	}
	rejected := map[metadata.NodeID]bool{}
	for {
		target, err := p.awaitSuccessor(ctx, in, to, func(node metadata.NodeID) bool { return up(node) && !rejected[node] })
		if err != nil {
			return err
		}
		request := func(ctx context.Context) error { return in.transport.RequestCampaign(ctx, target, role.Term) }
		found := time.Now()
		err = awaitDeposed(ctx, request, in.awaitStepDown)
		p.config.Logger.Debug("leadership was offered", "topic", p.config.Topic, "partition", p.config.Group.Partition, "to", string(target),
			"waited", found.Sub(began), "took", time.Since(found), "err", err)
		var rejection *transport.RemoteError
		if to != raftutil.NoLeader || !errors.As(err, &rejection) {
			return TransferError(err)
		}
		node, _, err := raftgroup.ParseServerID(target)
		if err != nil {
			return err
		}
		rejected[node] = true // it may be shutting down too
	}
}

// holdQueue keeps proposals from reaching raft until releaseQueue. The current holder may be
// waiting for a hung disk, so holdQueue gives up when ctx ends or the replica closes.
func (p *Replica) holdQueue(ctx context.Context) error {
	select {
	case p.applyGate <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-p.stop:
		return raftutil.ErrClosed
	}
}

func (p *Replica) releaseQueue() { <-p.applyGate }

// awaitDeposed requests a campaign and waits for its outcome, for timing.Yield or until the
// deadline of ctx. Neither canceling ctx nor a lost response shortens the wait: a successor that
// got the request may campaign until then, and would depose a leader that had resumed.
func awaitDeposed(ctx context.Context, request, awaitStepDown func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	end := time.Now().Add(timing.Yield)
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(end) {
		end = deadline
	}
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), end)
	defer cancel()
	err := request(ctx)
	var rejected *transport.RemoteError
	if errors.As(err, &rejected) || errors.Is(err, transport.ErrPeerDown) {
		return err
	}
	if unmoved := awaitStepDown(ctx); unmoved != nil {
		return cmp.Or(err, unmoved)
	}
	return nil
}

// awaitSuccessor waits until a follower holds the last entry and no further entry can follow:
// everything handed to raft is in the log, and the queue is held.
func (p *Replica) awaitSuccessor(ctx context.Context, in *instance, to metadata.NodeID, up func(metadata.NodeID) bool) (raft.ServerID, error) {
	if len(p.transferTargets(to, up)) == 0 {
		return "", ErrNoSuccessor // so a single node shuts down without waiting
	}

	// The time for catching up is the successor's, and a leader with a slow disk would use it up. One
	// that takes any successor is stopping or failing, and cannot wait.
	if to != raftutil.NoLeader {
		in.awaitOwnWrites(ctx)
	}

	ctx, cancel := context.WithTimeout(ctx, timing.CatchUp)
	defer cancel()

	// A follower on a worse broker ends the wait only when the time is up.
	var caughtUp raft.ServerID
	rank := p.config.Rank
	_ = syncutil.Poll(ctx, raftutil.TransferPoll, func() bool {
		in.transport.ResumeFollowers()
		if in.pending.Load() > 0 {
			caughtUp = ""
			return false
		}
		targets := p.transferTargets(to, up)
		caughtUp = p.firstCaughtUp(in, targets)
		return caughtUp != "" && rank.Of(caughtUp) == rank.Of(targets[0])
	})
	if caughtUp == "" {
		return "", ErrNoSuccessor
	}
	return caughtUp, nil
}

// awaitOwnWrites waits for what was handed to raft, for at most timing.Flush.
func (in *instance) awaitOwnWrites(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, timing.Flush)
	defer cancel()

	// The caller checks again, so the outcome does not matter here.
	_ = syncutil.Poll(ctx, raftutil.TransferPoll, func() bool {
		in.transport.ResumeFollowers()
		return in.pending.Load() == 0
	})
}

// transferTargets returns the other voters that could take over, by rank and then by preference.
func (p *Replica) transferTargets(to metadata.NodeID, up func(metadata.NodeID) bool) (ids []raft.ServerID) {
	for _, r := range p.Voters() {
		id := raftgroup.ServerID(r.Node, r.Incarnation)
		if id != p.config.Local && up(r.Node) && (to == raftutil.NoLeader || to == r.Node) {
			ids = append(ids, id)
		}
	}

	p.config.Rank.Sort(ids)
	return ids
}

// firstCaughtUp returns the first of some followers that has acknowledged every entry, or "".
func (p *Replica) firstCaughtUp(in *instance, followers []raft.ServerID) raft.ServerID {
	matches := in.transport.Matches(p.Leadership().Term)
	for _, id := range followers {
		if matches[id].InSyncForHandover(p.Log().LastIndex()) {
			return id
		}
	}
	return ""
}

// ErrNotInSync means that the replica that should lead is down, lacks acknowledged entries, or does
// not exist on that node.
var ErrNotInSync = errors.New("the replica that should lead is not in sync")

// ErrStopping means that the broker that should take over leadership is shutting down.
var ErrStopping = errors.New("the broker is stopping")

// transferCodes maps RPC error codes to the transfer errors that keep their identity across nodes.
var transferCodes = map[transport.Code]error{
	rpccode.NotLeader: ErrNotLeader, rpccode.NotInSync: ErrNotInSync, rpccode.NoSuccessor: ErrNoSuccessor,
	rpccode.Stopping: ErrStopping,
}

// TransferRejection converts the error of a leadership transfer to its wire form.
func TransferRejection(err error) error {
	for code, known := range transferCodes {
		if errors.Is(err, known) {
			return &transport.RemoteError{Code: code, Message: err.Error()}
		}
	}
	return err
}

// TransferError reverses TransferRejection.
func TransferError(err error) error {
	var remote *transport.RemoteError
	if errors.As(err, &remote) && transferCodes[remote.Code] != nil {
		return transferCodes[remote.Code]
	}
	return err
}
