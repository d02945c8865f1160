package leaders

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/replication/metadata"
)

// followPeers keeps a link to every other broker, and sends a broker that reconnects everything it
// may have missed. It leaves addresses to the metadata group, which may know a newer one than the
// view.
func (t *Tracker) followPeers(ctx context.Context, meta Metadata, workers *sync.WaitGroup) {
	changed := make(chan struct{}, 1)
	defer meta.Watch(changed)()
	peers := make(chan struct{}, 1)
	defer t.config.Peers.WatchPeers(peers)()
	seen := map[metadata.NodeID]uint64{} // each peer's connection number, 0 for none
	for {
		view := meta.View()
		for _, link := range t.updateLinks(view) {
			workers.Go(func() { link.run(ctx) })
		}
		for _, link := range t.allLinks() {
			status, _ := t.config.Peers.Status(link.peer)
			before, now := seen[link.peer], status.Connection
			seen[link.peer] = now
			// A peer that restarted between two passes counts as lost and then as connected.
			if before != 0 && before != now {
				t.peerChanged(link, false)
			}
			if now != 0 && before != now {
				t.peerChanged(link, true)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-peers:
		}
	}
}

// updateLinks stops the links to unregistered brokers and adds one for each new broker. It returns
// the new links, which the caller must run.
func (t *Tracker) updateLinks(view *metadata.View) (added []*link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for node, link := range t.links {
		if _, registered := view.Broker(node); !registered {
			close(link.stop)
			delete(t.links, node)
		}
	}
	for broker := range view.Brokers() {
		if broker.Node != t.config.Node && t.links[broker.Node] == nil {
			t.links[broker.Node] = newLink(t, broker.Node)
			added = append(added, t.links[broker.Node])
		}
	}
	return added
}

// linkTo returns the link to a broker, or nil for this node and for an unregistered one.
func (t *Tracker) linkTo(node metadata.NodeID) *link {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.links[node]
}

func (t *Tracker) allLinks() []*link {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.AppendSeq(make([]*link, 0, len(t.links)), maps.Values(t.links))
}

// peerChanged handles a broker that connected or disconnected.
func (t *Tracker) peerChanged(l *link, up bool) {
	if up {
		t.config.Logger.Info("connected to a broker", "peer", l.peer)
		l.queueReports(t.table.groupsToReport(t.config.Node, l.peer)...)
	} else {
		t.config.Logger.Info("connection to a broker is lost", "peer", l.peer)
		t.table.doubt(l.peer)
	}
	for _, p := range t.config.Replicas.All() {
		member, shared := p.ReplicaOn(l.peer)
		if !shared {
			continue
		}
		if up {
			l.queueGroupUps(p.ID())
		} else {
			p.ForgetPeer(member)
		}
		if p.Leadership().Ready {
			t.Publish(p)
		}
	}
	t.watchers.Notify()
}
