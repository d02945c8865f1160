package raftgroup

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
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
func (g *Transport) hold(ctx context.Context, p *replica, gone holdReason) (waited bool, err error) {
	g.mu.Lock()
	g.waiters++
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		g.waiters--
		g.mu.Unlock()
	}()
	var recheck <-chan time.Time
	for ; ; waited = true {
		// The channel first: a change after the checks below closes it.
		g.mu.Lock()
		changed, announced := g.changed, p.announced
		g.mu.Unlock()
		switch {
		case ctx.Err() != nil:
			return waited, context.Cause(ctx)
		case !g.isMember(p.id):
			return waited, ErrPeerLeft
		case !g.config.Network.Up(p.node):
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

// wakeLocked wakes the held calls.
func (g *Transport) wakeLocked() {
	if g.waiters > 0 {
		close(g.changed)
		g.changed = make(chan struct{})
	}
}

// peersChanged wakes the held calls after a node went up or down, and tells returning followers
// what was committed meanwhile.
func (g *Transport) peersChanged() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wakeLocked()
	for _, p := range g.replicas {
		switch up := g.config.Network.Up(p.node); {
		case !up:
			// An idle leader would not notice before the next heartbeat.
			p.progress.match.Away = true
		case p.progress.match.Away: // it is back; a commit notice finds out what it has
			p.progress.commit = 0
		}
		g.rearmLocked(p)
	}
	g.checkMajorityLocked()
}

// Disconnected takes a follower out of sync until it has caught up again. The transport itself
// misses a restart that is over before it has looked at the connection.
func (g *Transport) Disconnected(replica raft.ServerID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.replicas[replica]; p != nil {
		p.progress.match.Away, p.progress.commit = true, 0
		g.rearmLocked(p)
	}
}

// groupUp records a replica's announcement that its instance has started. It ignores replicas that
// this transport never called.
func (g *Transport) groupUp(replica raft.ServerID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.replicas[replica]; p != nil {
		p.announced++
		p.unknown = false
		// A new instance knows neither the commit index nor the leader, whatever its predecessor
		// knew. A commit notice tells it both.
		p.progress.commit = 0
		g.rearmLocked(p)
		g.wakeLocked()
	}
}

// campaigned records that a follower is running for election. If it loses, it is in a later term
// and no longer follows this leader, which a commit notice finds out.
func (g *Transport) campaigned(replica raft.ServerID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.replicas[replica]; p != nil {
		p.progress.commit = 0
		g.rearmLocked(p)
	}
}

// announcements returns how often the replica has announced GroupUp.
func (g *Transport) announcements(p *replica) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return p.announced
}

// isMember reports whether the replica is in the latest configuration. Before Bind it trusts raft
// and reports true.
func (g *Transport) isMember(id raft.ServerID) bool {
	_, member := g.suffrage(id)
	return member || g.instance() == nil
}

// suffrage returns the role of a replica in the latest configuration.
func (g *Transport) suffrage(id raft.ServerID) (raft.ServerSuffrage, bool) {
	instance := g.instance()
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
