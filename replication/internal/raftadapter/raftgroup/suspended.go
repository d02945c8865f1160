package raftgroup

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftadapter/suspend"
)

// A transport that keeps raft's time also suspends an idle follower (package suspend). Whatever it
// puts into raft's queue, it puts there between acquire and release.

// suspendable returns the instance if it can be suspended, and otherwise nil.
func (g *Transport) suspendable() *suspend.Raft {
	r, _ := g.instance().(*suspend.Raft)
	return r
}

// suspendIfIdle suspends a follower that has had nothing to do since the last visit. It does not block.
func (g *Transport) suspendIfIdle() {
	r := g.suspendable()
	if r == nil {
		return
	}

	// Raft would wait for its requests for votes before it ends, and take no entries meanwhile.
	idle := r.Tick()
	if idle && g.asking.Load() == 0 {
		g.spawn(r.Suspend)
	}
}

// acquire resumes a suspended instance, and keeps it running until release.
func (g *Transport) acquire(ctx context.Context) error {
	r := g.suspendable()
	if r == nil {
		return nil
	}
	if g.ctx.Err() != nil {
		return ErrGroupClosed
	}

	_, err := r.Acquire(ctx)
	return err
}

// tryAcquire is acquire for an instance that runs, and reports whether it does.
func (g *Transport) tryAcquire() bool {
	r := g.suspendable()
	if r == nil {
		return true
	}
	_, runs := r.TryAcquire()
	return runs
}

func (g *Transport) release() {
	if r := g.suspendable(); r != nil {
		r.Release()
	}
}

// acceptForSuspended returns the response to a request that need not resume the instance, or nil.
// Otherwise a monitor that asks for the end of each log would keep all followers running.
func (g *Transport) acceptForSuspended(args *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	r := g.suspendable()
	if r == nil {
		return nil
	}
	lastIndex, accepts := r.Accepts(args)
	if !accepts {
		return nil
	}

	g.restartTimeout()
	return &raft.AppendEntriesResponse{Term: args.Term, LastLog: lastIndex, Success: true}
}
