package host

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// WaitReady returns when the metadata is caught up, the cluster's bootstrap is complete, and every
// local replica has a known leader or is out of its group. A new node also waits briefly for its
// connections.
func (h *Host) WaitReady(ctx context.Context) error {
	changed := make(chan struct{}, 1)
	defer h.Leaders.Watch(changed)()
	defer h.Meta.Watch(changed)()
	select {
	case <-h.Reconciler.Loaded():
	case <-ctx.Done():
		return ctx.Err()
	}
	defer h.logWaiting(ctx)()
	// Nothing signals that a replica has been opened, so the loop also polls.
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !h.Ready() {
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if h.Node.Starts() > 1 {
		return nil
	}
	return h.Leaders.AwaitPeers(ctx, h.Meta.View(), tick.C)
}

// logWaiting logs which partitions keep the node from being ready, until stop is called.
func (h *Host) logWaiting(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() { metagroup.LogWaiting(ctx, h.logger, h.waitReason) })
	return func() { cancel(); work.Wait() }
}

// waitReason describes this node's partitions without a leader. It says nothing while the metadata
// group has a reason of its own, which is then the cause.
func (h *Host) waitReason() (text string, grace int) {
	if text, _ := h.Meta.WaitReason(); text != "" {
		return "", 0
	}
	first, count := "", 0
	remedy := "their brokers run, so see why with: millrace cluster health"
	for topic, partition := range h.localReplicas() {
		group := transport.GroupID{Topic: topic.ID, Partition: partition}
		if h.replicaReady(group) || !h.Replicas.Has(group) { // or it is still being opened
			continue
		}
		if count++; count == 1 {
			first = fmt.Sprintf("%s/%d", topic.Name, partition)
		}
		if slices.ContainsFunc(topic.Partitions[partition].Replicas, h.isUnreachable) {
			remedy = "start the other brokers"
		}
	}
	if count == 0 {
		return "", 0
	}
	return fmt.Sprintf("partitions of this broker without a leader: %d, the first is %s: %s; to see all: millrace cluster partitions --offline", count, first, remedy), metagroup.LeaderlessGrace
}

// isUnreachable reports whether a replica is on another node, to which there is no connection.
func (h *Host) isUnreachable(r metadata.Replica) bool {
	return r.Node != h.Node.ID() && !h.Mux.Up(r.Node)
}

// localReplicas yields the partitions that have a replica on this node, by name.
func (h *Host) localReplicas() iter.Seq2[*metadata.Topic, int32] {
	return func(yield func(*metadata.Topic, int32) bool) {
		for topic := range h.Meta.View().Topics() {
			for i, p := range topic.Partitions {
				here := slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return r.Node == h.Node.ID() })
				if here && !yield(topic, int32(i)) {
					return
				}
			}
		}
	}
}

// Ready reports whether bootstrap has ended, the listeners and defaults are published, and every
// local replica is led or out of its group.
func (h *Host) Ready() bool {
	if _, bootstrapping := h.Meta.View().Bootstrapping(); bootstrapping || !h.Meta.ListenersPublished() || !h.Meta.DefaultsPublished() {
		return false
	}
	for topic, partition := range h.localReplicas() {
		if !h.replicaReady(transport.GroupID{Topic: topic.ID, Partition: partition}) {
			return false
		}
	}
	return true
}

func (h *Host) replicaReady(group transport.GroupID) bool {
	if h.ReplicaFailed(group.Topic, group.Partition) != nil {
		return true
	}
	if !h.Replicas.Has(group) {
		return false
	}
	_, known := h.Leaders.Leader(group.Topic, group.Partition)
	return known
}
