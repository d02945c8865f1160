package raftgroup

import (
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Expedite keeps the leader from deferring the follower on a node for the time d, and has that follower
// told of each commit at once, because consumers wait there. It returns the last entry that the follower
// has acknowledged in this term, or 0.
func (g *Transport) Expedite(node metadata.NodeID, d time.Duration) (match segment.Index) {
	return g.leadership.expedite(node, d)
}

// expedite implements Transport.Expedite.
func (l *leadership) expedite(node metadata.NodeID, d time.Duration) (match segment.Index) {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()
	for _, f := range l.followers {
		if f.node != node || !l.local.isMember(f.id) {
			continue
		}
		match = f.progress.Match().Index
		f.expeditedUntil = time.Now().Add(d)
		l.notifier.expedites = true
		if f.need != followerNeeded {
			l.deferrals.needAllLocked()
		}
	}
	l.notifier.notifyExpeditedLocked()
	return match
}

func (f *follower) expedited() bool {
	return !f.expeditedUntil.IsZero() && time.Now().Before(f.expeditedUntil)
}

// notifyExpeditedLocked sends the commit notices that must not wait for the next round.
func (n *commitNotifier) notifyExpeditedLocked() {
	if !n.expedites {
		return
	}
	n.expedites = false
	for _, f := range n.leadership.followers {
		if f.expedited() {
			n.expedites = true
			f.notifyLocked()
		}
	}
}
