package raftgroup

import (
	"context"
	"time"
)

// holdReason says why a call is held.
type holdReason struct {
	// unknown is set if the peer responded that it has no such replica. Otherwise the peer is down.
	unknown bool
	// full is set if the peer has the replica but no space. The call waits in the same way, but the
	// replica still counts as a follower, so its leader keeps serving reads.
	full bool
	// announced is the number of the replica's GroupUp announcements before the call was sent.
	// Announcements and responses travel on different connections. One that arrived in between
	// calls for an immediate retry, because waiting for the next could take forever.
	announced uint64
}

// unknownRecheck is how long a call waits for a GroupUp from a node that is up before it retries
// anyway, since an announcement may be lost.
const unknownRecheck = 10 * time.Second

// hold waits until the peer is up again and, if it did not know the group, until the replica has
// announced GroupUp. Without this, each failed AppendEntries would double raft's uninterruptible
// backoff, up to 10.24 s (replication.go:207), and a returning broker would get its first entry
// only after that.
//
// It fails when the replica is no longer a member, because raft cannot stop a replication goroutine
// that is blocked in a call. It also fails when ctx ends, which means that this instance no longer
// leads or the transport is closed. There is no timeout. It reports whether it had to wait.
func (f *follower) hold(ctx context.Context, gone holdReason) (waited bool, err error) {
	f.leadership.addWaiter()
	defer f.leadership.removeWaiter()

	var recheck <-chan time.Time
	for ; ; waited = true {
		// The channel first: a change after the checks below closes it.
		f.local.mu.Lock()
		changed, announced := f.leadership.changed, f.announced
		f.local.mu.Unlock()
		switch {
		case ctx.Err() != nil:
			return waited, context.Cause(ctx)
		case !f.local.isMember(f.id):
			return waited, ErrPeerLeft
		case !f.isUp():
			gone, recheck = holdReason{}, nil // when it returns, that is enough to retry
		case gone.unknown && announced == gone.announced:
			if recheck == nil {
				timer := time.NewTimer(unknownRecheck)
				defer timer.Stop()
				recheck = timer.C
			}
		default:
			return waited, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		case <-recheck:
			return true, nil
		}
	}
}

// announcements returns how often the replica has announced GroupUp.
func (f *follower) announcements() uint64 {
	f.local.mu.Lock()
	defer f.local.mu.Unlock()
	return f.announced
}
