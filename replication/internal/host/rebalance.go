package host

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/rpccode"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// Replicas that move without anybody's command. The metadata leader looks, now and then,
// whether
//
//	an internal topic has fewer replicas than it should have and there are brokers for more,
//	a broker that is new has not got its share yet, or
//	a broker has been gone for so long that its replicas are to be made anew elsewhere,
//
// and changes a few assignments, as a command of a client would (metadata.AlterAssignment);
// the partitions' leaders do the rest (membership.go). The internal topics get theirs at once;
// else it begins nothing unless all is well and at rest, and has been for a while. What somebody else moves it waits for, and a
// move of its own that somebody changed or took back is the end of its filling of brokers:
// they are marked as filled, and what they hold is up to people from then on. It remembers
// only what it has under way; the moves of an earlier leader are like those of a client.

// Rebalance says which replicas move by themselves; none without.
type Rebalance struct {
	// Fill: a broker that was added to the cluster gets its share.
	Fill bool
	// InternalFactor is how many replicas internal topics get when there are brokers for
	// them; 0: as many as they have.
	InternalFactor int
	// ReplaceAfter is how long a broker must be gone until its replicas are made anew on
	// others; 0: for ever.
	ReplaceAfter time.Duration
	// Quiet is how long the cluster must have been well and at rest before anything but the
	// internal topics moves.
	Quiet time.Duration
	// Bytes bounds the partitions that are moved at a time by their size; a larger one is
	// moved alone.
	Bytes int64
}

const (
	// rebalanceInterval is how often the metadata leader looks, and the most that one look
	// adds to what has lasted.
	rebalanceInterval = time.Second
	// rebalanceParallel is how many partitions are moved at a time.
	rebalanceParallel = 5
	// rebalanceTimeout bounds the questions and the change of one move.
	rebalanceTimeout = 5 * time.Second
)

// rebalanceLoop moves replicas while this node leads the metadata group, until the host
// stops.
func (h *Host) rebalanceLoop() {
	config := h.config.Rebalance
	if !config.Fill && config.InternalFactor == 0 && config.ReplaceAfter == 0 {
		return
	}
	r := rebalancer{Rebalance: config, up: h.Up, leader: h.Leader}
	tick := time.NewTicker(min(rebalanceInterval, max(config.Quiet, rebalanceInterval/20)))
	defer tick.Stop()
	for {
		select {
		case <-h.stop:
			return
		case <-tick.C:
		}
		if !h.meta.Leads() {
			r.last = time.Time{}
			continue
		}
		view := h.meta.View()
		moves, filled := r.look(view, time.Now())
		for _, b := range filled {
			h.markFilled(b)
		}
		for _, m := range moves {
			if !h.beginMove(&r, view, m) {
				break
			}
		}
	}
}

// beginMove begins a move, unless that has to wait for others.
func (h *Host) beginMove(r *rebalancer, view *metadata.View, m ownMove) bool {
	topic, ok := view.Topic(m.Topic)
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(h.context, rebalanceTimeout)
	defer cancel()
	group := transport.GroupID{Topic: m.Topic, Partition: m.Partition}
	change := view.Reassign(topic, m.Partition, m.Nodes, func() uint64 { return uint64(datadir.NewIncarnation()) })
	if !slices.Equal(ascending(change.Target), ascending(topic.Partitions[m.Partition].Replicas)) {
		m.bytes = h.sizeOf(ctx, group, r.Bytes)
	}
	if !r.fits(m.bytes) {
		return false
	}
	if _, _, err := h.meta.Change(ctx, change); err != nil {
		// Somebody was faster, or it is not known what came of it: then it is like another's.
		h.logger.Debug("a partition is not moved yet", "topic", topic.Name, "partition", m.Partition, "err", err)
		return false
	}
	h.logger.Info("replicas move by themselves", "topic", topic.Name, "partition", m.Partition, "to", m.Nodes, "bytes", m.bytes)
	r.under[group] = m
	return true
}

// ascending are the nodes of replicas in order of their ids.
func ascending(replicas []metadata.Replica) (nodes []metadata.NodeID) {
	for _, r := range replicas {
		nodes = append(nodes, r.Node)
	}
	slices.Sort(nodes)
	return nodes
}

func (h *Host) markFilled(b *metadata.Broker) {
	ctx, cancel := context.WithTimeout(h.context, rebalanceTimeout)
	defer cancel()
	if _, _, err := h.meta.Change(ctx, &metadata.BrokerFilled{Node: b.Node, Incarnation: b.Incarnation}); err == nil {
		h.logger.Info("a new broker has its share of the replicas", "peer", b.Node)
	}
}

// sizeOf asks a partition's leader how large its log is; otherwise if that says nothing.
func (h *Host) sizeOf(ctx context.Context, group transport.GroupID, otherwise int64) int64 {
	if p, ok := h.Partition(group.Topic, group.Partition); ok {
		return p.Log().Size()
	}
	info, known := h.Leader(group.Topic, group.Partition)
	if !known || info.Node == raftutil.NoLeader {
		return otherwise
	}
	reply, err := h.mux.Call(ctx, info.Node, transport.Control, transport.MethodLogSize, raftutil.EncodeGroup(group))
	if err != nil || len(reply) != 8 {
		return otherwise
	}
	return int64(binary.BigEndian.Uint64(reply))
}

// handleLogSize tells a peer how large the log of a replica of this node is.
func (h *Host) handleLogSize(r *transport.Request) {
	group, err := raftutil.DecodeGroup(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	p, ok := h.Partition(group.Topic, group.Partition)
	if !ok {
		r.ReplyError(&transport.RemoteError{Code: rpccode.NotLeader, Message: replica.ErrNotLeader.Error()})
		return
	}
	r.Reply(binary.BigEndian.AppendUint64(nil, uint64(p.Log().Size())))
}
