package transport

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// holdReason is why a call is held.
type holdReason struct {
	// unknown: the peer answered that it has no such replica. Else it is down.
	unknown bool
	// full: it has the replica, without space. That is waited for in the same way, but still
	// follows: its leader goes on serving reads.
	full bool
	// announced is how often the replica had said "group up" before the call was
	// sent. The announcement and the answer travel on different connections: one
	// that arrived in between is the reason to try again at once, and waiting for
	// the next one could be for ever.
	announced uint64
}

// unknownRecheck is how long a call waits for the "group up" of a replica on a
// node that is up before it looks again without: an announcement may be lost
// with the call that carries it.
const unknownRecheck = 10 * time.Second

// hold waits until the peer is up again and, where that was the trouble, the
// replica has said that it knows the group. Without it each failed AppendEntries
// would double a sleep of raft's of up to 10.24 s that nothing can end
// (replication.go:207), and a broker that comes back would get its first entry
// after that.
//
// It ends with an error when the replica is no longer a member (raft cannot stop
// a replication goroutine that sits in a call) or ctx ends: then this instance
// no longer leads, or the facade is closed. There is no time limit. It reports
// whether it had to wait.
func (g *GroupTransport) hold(ctx context.Context, p *replica, gone holdReason) (waited bool, err error) {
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
			gone, recheck = holdReason{}, nil // when it is back, that is reason enough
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

// wakeLocked lets the held calls look again.
func (g *GroupTransport) wakeLocked() {
	if g.waiters > 0 {
		close(g.changed)
		g.changed = make(chan struct{})
	}
}

// peersChanged lets the held calls look again, after a node went up or down, and has
// the followers that are back hear what was committed meanwhile.
func (g *GroupTransport) peersChanged() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wakeLocked()
	for _, p := range g.replicas {
		switch up := g.config.Network.Up(p.node); {
		case !up:
			p.progress.match.Away = true // an idle leader would not ask it before the next heartbeat
		case p.progress.match.Away: // it is back, and a nudge tells with what
			p.progress.commit = 0
		}
		g.rearmLocked(p)
	}
	g.checkMajorityLocked()
}

// groupUp notes that a replica has said that its instance has started. Replicas
// that this facade never called are not waited for.
func (g *GroupTransport) groupUp(replica raft.ServerID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.replicas[replica]; p != nil {
		p.announced++
		p.unknown = false
		// A new instance knows of nothing that it is committed, nor of a leader: the
		// nudge tells it both, whatever the one before it knew.
		p.progress.commit = 0
		g.rearmLocked(p)
		g.wakeLocked()
	}
}

// campaigned notes that a follower stands for election. If it does not win, it is in a later
// term, and follows this leader no more: the nudge finds out.
func (g *GroupTransport) campaigned(replica raft.ServerID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.replicas[replica]; p != nil {
		p.progress.commit = 0
		g.rearmLocked(p)
	}
}

// announcements is how often the replica has said "group up" so far.
func (g *GroupTransport) announcements(p *replica) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return p.announced
}

// isMember reports whether the replica is in the latest configuration; before
// Bind, raft is believed.
func (g *GroupTransport) isMember(id raft.ServerID) bool {
	_, member := g.suffrage(id)
	return member || g.instance() == nil
}

// suffrage is the role of a replica in the latest configuration.
func (g *GroupTransport) suffrage(id raft.ServerID) (raft.ServerSuffrage, bool) {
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
