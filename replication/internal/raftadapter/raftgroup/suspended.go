package raftgroup

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftadapter/suspend"
)

// A transport that keeps raft's time also suspends an idle follower (package suspend). Whatever it
// puts into raft's queue, it puts there between acquire and release.

// suspendable returns the instance if it can be suspended, and otherwise nil.
func (l *localReplica) suspendable() *suspend.Raft {
	r, _ := l.instance().(*suspend.Raft)
	return r
}

// suspendIfIdle suspends a follower that has had nothing to do since the last visit. It does not block.
func (k *timekeeper) suspendIfIdle() {
	r := k.local.suspendable()
	if r == nil {
		return
	}

	// Raft would wait for its requests for votes before it ends, and take no entries meanwhile.
	idle := r.Tick()
	if idle && k.elections.asking.Load() == 0 {
		k.local.spawn(r.Suspend)
	}
}

// acquire resumes a suspended instance, and keeps it running until release.
func (l *localReplica) acquire(ctx context.Context) error {
	r := l.suspendable()
	if r == nil {
		return nil
	}
	if l.ctx.Err() != nil {
		return ErrGroupClosed
	}

	_, err := r.Acquire(ctx)
	return err
}

// tryAcquire is acquire for an instance that runs, and reports whether it does.
func (l *localReplica) tryAcquire() bool {
	r := l.suspendable()
	if r == nil {
		return true
	}
	_, runs := r.TryAcquire()
	return runs
}

func (l *localReplica) release() {
	if r := l.suspendable(); r != nil {
		r.Release()
	}
}

// acceptForSuspended returns the response to a request that need not resume the instance, or nil.
// Otherwise a monitor that asks for the end of each log would keep all followers running.
func (in *receiver) acceptForSuspended(args *raft.AppendEntriesRequest) *raft.AppendEntriesResponse {
	r := in.local.suspendable()
	if r == nil {
		return nil
	}
	lastIndex, accepts := r.Accepts(args)
	if !accepts {
		return nil
	}

	in.timekeeper.restartTimeout()
	return &raft.AppendEntriesResponse{Term: args.Term, LastLog: lastIndex, Success: true}
}
