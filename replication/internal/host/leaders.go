package host

import (
	"github.com/millrace/millrace/replication/internal/leaders"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// newLeaders wires the leader tracker.
func (h *Host) newLeaders() *leaders.Tracker {
	return leaders.New(leaders.Config{
		Node: h.node.ID(), Peers: h.mux, Router: h.router, Replicas: h.replicas, Logger: h.logger,
		Deleted: h.isDeleted, NotLeader: h.detector.NotLeader,
		SpaceLevel: func() byte { return byte(h.space.Level()) },
	})
}

// isDeleted reports whether a topic is being deleted. It is false until the metadata has caught
// up: the metadata may not even be open before that, and no topic has been forgotten yet.
func (h *Host) isDeleted(topic segment.TopicID) bool {
	if !h.startup.Passed() {
		return false
	}
	_, deleted := h.meta.View().Deletion(topic)
	return deleted
}

// followCopyRates applies Config.CopyRates whenever the metadata changes.
func (h *Host) followCopyRates() {
	changed := make(chan struct{}, 1)
	defer h.meta.Watch(changed)()
	for {
		h.copying.Limit(h.config.CopyRates(h.meta.View()))
		select {
		case <-h.stop:
			return
		case <-changed:
		}
	}
}

// LeaderInfo is what a node knows of a partition's leadership.
type LeaderInfo = leaders.Info

// Leader returns what is known of a partition's leadership; see [leaders.Tracker.Leader].
func (h *Host) Leader(id segment.TopicID, p int32) (LeaderInfo, bool) { return h.leaders.Leader(id, p) }

// LastTerm returns the highest known leader epoch of a partition.
func (h *Host) LastTerm(id segment.TopicID, p int32) segment.Term { return h.leaders.LastTerm(id, p) }

// WatchLeaders makes a non-blocking send on ch whenever a leadership changes.
func (h *Host) WatchLeaders(ch chan<- struct{}) (cancel func()) { return h.leaders.Watch(ch) }

// Up reports whether a broker is connected. This one always is.
func (h *Host) Up(node metadata.NodeID) bool { return h.leaders.Up(node) }

// Reachable reports whether a broker is connected, or has not been dialed yet.
func (h *Host) Reachable(node metadata.NodeID) bool { return h.leaders.Reachable(node) }

// Missed reports whether a broker is suspected to have exited or gone silent.
func (h *Host) Missed(node metadata.NodeID) bool { return h.leaders.Missed(node) }
