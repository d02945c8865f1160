package replication

import (
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// has reports whether the node has dealt with a group: it runs, or it failed.
func (h *Host) has(group transport.GroupID) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	_, runs := h.partitions[group]
	_, failed := h.failed[group]
	return runs || failed
}

// setFailed notes why a replica does not run, from now on.
func (h *Host) setFailed(group transport.GroupID, incarnation uint64, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.partitions, group)
	h.failed[group] = failure{incarnation, err}
	poke(h.lost) // it may have to be replaced
	if corrupt(err) != nil {
		h.healer.admit(log.Identity{TopicID: group.Topic, Partition: group.Partition})
	}
}

// setUnmade notes why a replica could not be made; it is tried again. Nil: it was.
func (h *Host) setUnmade(group transport.GroupID, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.unmade, group)
	if err != nil {
		h.unmade[group] = err
	}
}

// setPartition publishes a started replica and tells its peers.
func (h *Host) setPartition(p *Partition) {
	h.mu.Lock()
	h.partitions[p.group] = p
	h.mu.Unlock()
	h.retainer.tidy(p)                      // a crash may have left something to free
	if l := p.Log(); l.Health().Files > 0 { // the healer did not find it while it was being opened
		h.healer.admit(l.Identity())
	}
	h.tellPeers(p)
}

// tellPeers says "group up" to the other replicas' nodes, and campaigns if nobody
// needs to be asked.
func (h *Host) tellPeers(p *Partition) {
	p.standForElection()
	for _, r := range p.assigned() {
		if link := h.linkTo(r.Node); link != nil {
			link.up(p.group)
		}
	}
}

// failedReplicas are the groups of replicas that could not be opened.
func (h *Host) failedReplicas() []transport.GroupID {
	h.mu.RLock()
	defer h.mu.RUnlock()
	groups := make([]transport.GroupID, 0, len(h.failed))
	for g := range h.failed {
		groups = append(groups, g)
	}
	return groups
}

func (h *Host) dropPartition(group transport.GroupID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.partitions, group)
}

// forget drops what is known of a group that has no replica here any more. Who leads it
// is still asked of this node, unless the topic is deleted: nobody would say it again.
func (h *Host) forget(group transport.GroupID) {
	h.mu.Lock()
	delete(h.failed, group)
	delete(h.unmade, group)
	h.mu.Unlock()
	if _, exists := h.meta.View().Topic(group.Topic); !exists {
		h.leaders.forget(group)
	}
}

func (h *Host) allPartitions() []*Partition {
	h.mu.RLock()
	defer h.mu.RUnlock()
	all := make([]*Partition, 0, len(h.partitions))
	for _, p := range h.partitions {
		all = append(all, p)
	}
	return all
}

// runningOf are the replicas of some topics that run here, each with its topic.
func (h *Host) runningOf(topics []*metadata.Topic) map[*Partition]*metadata.Topic {
	h.mu.RLock()
	defer h.mu.RUnlock()
	running := map[*Partition]*metadata.Topic{}
	for _, topic := range topics {
		for i := range topic.Partitions {
			if p, ok := h.partitions[transport.GroupID{Topic: topic.ID, Partition: int32(i)}]; ok {
				running[p] = topic
			}
		}
	}
	return running
}

func (h *Host) partitionsOf(id segment.TopicID) []*Partition {
	var of []*Partition
	for _, p := range h.allPartitions() {
		if p.group.Topic == id {
			of = append(of, p)
		}
	}
	return of
}

// partitionConfig binds a replica to this node.
func (h *Host) partitionConfig(a assignment, l *log.Log) partitionConfig {
	return partitionConfig{
		group:      a.group(),
		topic:      a.topic.Name,
		local:      transport.ServerID(a.replica.Node, a.replica.Incarnation),
		replicas:   a.topic.Partitions[a.partition].Members(),
		recovery:   lastRecovery(a.topic.Partitions[a.partition]),
		opened:     l,
		options:    h.logOptions(a),
		stable:     h.votes.Group(a.group()),
		timings:    h.config.Timings.withDefaults(),
		space:      h.space,
		internal:   a.topic.Internal,
		disk:       h.disk,
		observer:   h.config.Observer,
		logger:     h.logger,
		fatal:      h.fatalFor(h.dir(a)),
		announce:   h.announce,
		network:    h.mux,
		heartbeats: h.heartbeats,
		copying:    h.copying,
		patience:   orDefault(h.config.RetentionWait, defaultRetentionWait),
		register:   h.router.Register,
		up:         h.mux.Up,
		restarted:  h.tellPeers,
		tidy:       h.retainer.tidy,
		saidLost:   h.saidLost,
	}
}

// facade makes the transport of one raft instance on a log of the partition.
func (p *Partition) facade(l *log.Log, roleChanged func()) (*transport.Facade, error) {
	return transport.NewFacade(transport.FacadeConfig{
		Group: p.group, LocalID: p.local, Network: p.network, Source: frames{l}, LastKnownCommitted: l.Applied,
		Base: l.ReplayBase, TermOf: l.TermOf, OnCommitted: l.NoteCommitted, Catchup: p.copying.catchup, Behind: l.Behind, SeedEnd: l.SeedEnd, Seed: p.seed,
		Heartbeats: p.heartbeats, OnInSync: func() { p.announce(p) }, OnLoss: p.proposeNothing, OnRole: roleChanged, Logger: p.logger,
		Admit:   p.takes,
		Belongs: func(id raft.ServerID) bool { return slices.Contains(serverIDs(p.assigned()), id) },
	})
}

// followPeers keeps a link to every other broker, and tells those that come back everything
// they may have missed. Their addresses are the metadata group's business, which may know a
// later one than the view.
func (h *Host) followPeers() {
	defer h.workers.Done()
	changed := make(chan struct{}, 1)
	defer h.meta.Watch(changed)()
	peers := make(chan struct{}, 1)
	defer h.mux.WatchPeers(peers)()
	seen := map[metadata.NodeID]uint64{} // the connections; 0: none
	for {
		view := h.meta.View()
		if h.config.CopyRates != nil {
			h.copying.limit(h.config.CopyRates(view))
		}
		h.makeLinks(view)
		for _, link := range h.allLinks() {
			status, _ := h.mux.Status(link.peer)
			before, now := seen[link.peer], status.Connection
			seen[link.peer] = now
			if before != 0 && before != now {
				h.peerChanged(link, false)
			}
			// One that has started anew between two looks knows of nothing, and is told.
			if now != 0 && before != now {
				h.peerChanged(link, true)
			}
		}
		select {
		case <-h.stop:
			return
		case <-changed:
		case <-peers:
		}
	}
}

// makeLinks starts a link for each broker that has none, and ends those of brokers that were
// unregistered.
func (h *Host) makeLinks(view *metadata.View) {
	h.endLinks(view)
	for broker := range view.Brokers() {
		if broker.Node == h.node.ID() {
			continue
		}
		h.mu.Lock()
		if h.links[broker.Node] == nil {
			link := newLink(h, broker.Node)
			h.links[broker.Node] = link
			h.workers.Add(1)
			go link.run()
		}
		h.mu.Unlock()
	}
}

// endLinks forgets the brokers that the metadata has forgotten.
func (h *Host) endLinks(view *metadata.View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for node, link := range h.links {
		if _, registered := view.Broker(node); !registered {
			close(link.stop)
			delete(h.links, node)
		}
	}
}

func (h *Host) linkTo(node metadata.NodeID) *link {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.links[node]
}

func (h *Host) allLinks() []*link {
	h.mu.RLock()
	defer h.mu.RUnlock()
	links := make([]*link, 0, len(h.links))
	for _, l := range h.links {
		links = append(links, l)
	}
	return links
}

// peerChanged acts on a broker that connected or went away.
func (h *Host) peerChanged(l *link, up bool) {
	if up {
		h.logger.Info("connected to a broker", "peer", l.peer)
		l.report(h.leaders.between(h.node.ID(), l.peer)...)
	} else {
		h.logger.Info("connection to a broker is lost", "peer", l.peer)
	}
	for _, p := range h.allPartitions() {
		replica, shared := p.replicaOn(l.peer)
		if shared && up {
			l.up(p.group)
		}
		if shared && !up {
			p.peers.gone(transport.ServerID(replica.Node, replica.Incarnation))
		}
		if shared && p.Leadership().Ready {
			h.announce(p)
		}
	}
	h.notifyLeaders()
}

// replicaOn is the partition's replica on a node, the last one if others were lost.
func (p *Partition) replicaOn(node metadata.NodeID) (on metadata.Replica, ok bool) {
	for _, r := range p.assigned() {
		if r.Node == node && (!ok || r.Index > on.Index) {
			on, ok = r, true
		}
	}
	return on, ok
}

// isLost reports whether the replica's node has another one in its place.
func (p *Partition) isLost(r metadata.Replica) bool {
	now, ok := p.replicaOn(r.Node)
	return ok && now.Incarnation != r.Incarnation
}

// watchers are channels that are poked without waiting.
type watchers struct {
	mu  sync.Mutex
	all map[*chan<- struct{}]chan<- struct{}
}

func (w *watchers) add(ch chan<- struct{}) (cancel func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = map[*chan<- struct{}]chan<- struct{}{}
	}
	key := &ch
	w.all[key] = ch
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.all, key)
	}
}

func (w *watchers) notify() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, ch := range w.all {
		poke(ch)
	}
}
