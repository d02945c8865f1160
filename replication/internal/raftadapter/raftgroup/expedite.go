package raftgroup

import (
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Expedite is for the broker's own use. For the time d, the leader does not defer the follower on a
// node, and tells it of each commit at once, because consumers wait there. It returns the last entry
// that the follower has acknowledged in this term, or 0.
func (g *Transport) Expedite(node metadata.NodeID, d time.Duration) (match segment.Index) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.replicas {
		if p.node != node || !g.isMember(p.id) {
			continue
		}
		p.expeditedUntil, match = time.Now().Add(d), p.progress.match.Index
		g.notifier.expedites = true
		if p.need != followerNeeded {
			g.needAllLocked()
		}
	}
	g.notifyExpeditedLocked()
	return match
}

func (p *replica) expedited() bool {
	return !p.expeditedUntil.IsZero() && time.Now().Before(p.expeditedUntil)
}

// notifyExpeditedLocked sends the commit notices that must not wait for the next round.
func (g *Transport) notifyExpeditedLocked() {
	if !g.notifier.expedites {
		return
	}
	g.notifier.expedites = false
	for _, p := range g.replicas {
		if p.expedited() {
			g.notifier.expedites = true
			g.notifyLocked(p)
		}
	}
}
