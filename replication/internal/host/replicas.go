package host

import (
	"cmp"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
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
	syncutil.Signal(h.lost) // it may have to be replaced
	if diskerr.Corruption(err) != nil {
		h.repair.Report(log.Identity{TopicID: group.Topic, Partition: group.Partition})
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
func (h *Host) setPartition(p *replica.Replica) {
	h.mu.Lock()
	h.partitions[p.ID()] = p
	h.mu.Unlock()
	h.retention.Reclaim(p)                  // a crash may have left something to free
	if l := p.Log(); l.Health().Files > 0 { // the healer did not find it while it was being opened
		h.repair.Report(l.Identity())
	}
	h.leaders.TellPeers(p)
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
		h.leaders.Forget(group)
	}
}

// Get returns this node's replica of a group, if it runs.
func (h *Host) Get(group transport.GroupID) (*replica.Replica, bool) {
	return h.Partition(group.Topic, group.Partition)
}

// All returns the replicas that run on this node.
func (h *Host) All() []*replica.Replica {
	h.mu.RLock()
	defer h.mu.RUnlock()
	all := make([]*replica.Replica, 0, len(h.partitions))
	for _, p := range h.partitions {
		all = append(all, p)
	}
	return all
}

// runningOf are the replicas of some topics that run here, each with its topic.
func (h *Host) runningOf(topics []*metadata.Topic) map[*replica.Replica]*metadata.Topic {
	h.mu.RLock()
	defer h.mu.RUnlock()
	running := map[*replica.Replica]*metadata.Topic{}
	for _, topic := range topics {
		for i := range topic.Partitions {
			if p, ok := h.partitions[transport.GroupID{Topic: topic.ID, Partition: int32(i)}]; ok {
				running[p] = topic
			}
		}
	}
	return running
}

func (h *Host) partitionsOf(id segment.TopicID) []*replica.Replica {
	var of []*replica.Replica
	for _, p := range h.All() {
		if p.ID().Topic == id {
			of = append(of, p)
		}
	}
	return of
}

// Config binds a replica to this node.
func (h *Host) partitionConfig(a datadir.Assignment, l *log.Log) replica.Config {
	return replica.Config{
		Group:      a.Group(),
		Topic:      a.Topic.Name,
		Local:      transport.ServerID(a.Replica.Node, a.Replica.Incarnation),
		Replicas:   a.Topic.Partitions[a.Partition].Members(),
		Recovery:   replica.LastRecovery(a.Topic.Partitions[a.Partition]),
		Opened:     l,
		Options:    h.logOptions(a),
		Stable:     h.votes.Group(a.Group()),
		Timings:    raftutil.PartitionTimings(h.config.Timings),
		Space:      h.space,
		Internal:   a.Topic.Internal,
		Disk:       h.disk,
		Observer:   h.config.Observer,
		Logger:     h.logger,
		Fatal:      h.fatalFor(h.dir(a)),
		Announce:   h.leaders.Publish,
		Network:    h.mux,
		Heartbeats: h.heartbeats,
		Copying:    h.copying,
		Patience:   cmp.Or(h.config.RetentionWait, defaultRetentionWait),
		Register:   h.router.Register,
		Up:         h.mux.Up,
		Restarted:  h.leaders.TellPeers,
		Tidy:       h.retention.Reclaim,
		SaidLost:   h.saidLost,
	}
}

// assignmentOf is the replica that the metadata gives this node now.
func (h *Host) assignmentOf(group transport.GroupID) (datadir.Assignment, bool) {
	topic, ok := h.meta.View().Topic(group.Topic)
	if !ok || group.Partition < 0 || int(group.Partition) >= len(topic.Partitions) {
		return datadir.Assignment{}, false
	}
	replica, ok := topic.Partitions[group.Partition].On(h.node.ID())
	return datadir.Assignment{Topic: topic, Partition: group.Partition, Replica: replica}, ok
}
