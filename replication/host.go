package replication

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Host runs the replicas of one node and its member of the metadata group. All methods may be
// called concurrently.
type Host struct{ inner *host.Host }

// Open starts a node. It returns once the data directory is locked and read and the node listens;
// WaitReady tells when it can serve.
func Open(ctx context.Context, config Config) (*Host, error) {
	inner, err := host.Open(ctx, config)
	if err != nil {
		return nil, err
	}
	return &Host{inner}, nil
}

// AwaitApplied returns when every reachable broker has applied an index of the metadata log, and
// after 2 seconds at most.
func (h *Host) AwaitApplied(ctx context.Context, index uint64) { h.inner.Meta.AwaitApplied(ctx, index) }

// Backlogs returns how many records follow each committed offset, asking the partitions' leaders.
// With dated it also looks up the timestamp of the first of them.
func (h *Host) Backlogs(ctx context.Context, positions []Position, dated bool) map[Position]Backlog {
	return h.inner.Backlogs.Lookup(ctx, positions, dated)
}

// Call sends a request to the handler that another node has set with Handle, and returns its
// response. The body must not be changed afterward. The errors are those of transport.Mux.Call.
func (h *Host) Call(ctx context.Context, node metadata.NodeID, class Class, method Method, body []byte) ([]byte, error) {
	return h.inner.Mux.Call(ctx, node, class, method, body)
}

// Close stops the node at once, as a crash would, but closes its files.
func (h *Host) Close() error { return h.inner.Close() }

// ClusterID returns the cluster's id, empty until this node belongs to one.
func (h *Host) ClusterID() string { return h.inner.Node.ClusterID() }

// DiskSpace measures the volume of this node's partitions.
func (h *Host) DiskSpace() DiskSpace { return h.inner.Space.Refresh() }

// LastDiskSpace is DiskSpace as of the last measurement. It does not wait for the disk.
func (h *Host) LastDiskSpace() DiskSpace { return h.inner.Space.Last() }

// ErasureStatus is for the broker's own use. It returns how far this node has come with an erasure.
func (h *Host) ErasureStatus(view *metadata.View, number uint64) (tags.ErasureStatus, error) {
	return h.inner.Eraser.Status(view, number)
}

// Roll is for the broker's own use. It has all replicas of a partition that this node leads seal their active
// segment, and returns the term once that is committed. With marker it appends an inert marker first.
func (h *Host) Roll(ctx context.Context, topic segment.TopicID, partition int32, marker bool) (segment.Term, error) {
	p, runs := h.inner.Partition(topic, partition)
	if !runs {
		return 0, ErrNotLeader
	}
	return p.Roll(ctx, marker)
}

// AppendInspected is for the broker's own use. It appends a batch to a partition that this node leads, if inspect
// accepts all batches from an offset up to it. It returns the error of inspect, or that of a proposal.
func (h *Host) AppendInspected(ctx context.Context, topic segment.TopicID, partition int32, frame []byte, from segment.Offset, inspect func(frames []byte) error) error {
	p, runs := h.inner.Partition(topic, partition)
	if !runs {
		return ErrNotLeader
	}
	return p.AppendInspected(ctx, frame, from, inspect)
}

// Handle sets the handler of an RPC method that the layer above replication serves.
func (h *Host) Handle(method Method, handler Handler) {
	h.inner.Mux.Handle(method, handler)
}

// HandOverAll begins a shutdown: it transfers every leadership, as far as that works until ctx
// ends, and from then on the node accepts none and starts no election in a partition.
func (h *Host) HandOverAll(ctx context.Context) { h.inner.HandOverAll(ctx) }

// Healing returns the counters of repairs from other replicas.
func (h *Host) Healing() Healing { return h.inner.Repair.Stats() }

// Holdings returns totals over the local replicas. It asks neither the disk nor a peer.
func (h *Host) Holdings() Holdings { return h.inner.ReplicaStats() }

// HungDisks returns the directories whose disk does not complete a write or sync.
func (h *Host) HungDisks() []HungDisk { return h.inner.HungDisks() }

// ProducerUsage describes the memory in which the local replicas remember producers. It is zero
// without Config.ProducerMemory.
func (h *Host) ProducerUsage() log.ProducerUsage { return h.inner.ProducerUsage() }

// Incarnation identifies this node's disk.
func (h *Host) Incarnation() metadata.Incarnation { return h.inner.Node.Incarnation() }

// LastTerm returns the highest leader epoch known of a partition.
func (h *Host) LastTerm(id segment.TopicID, p int32) segment.Term {
	return h.inner.Leaders.LastTerm(id, p)
}

// Leader returns a partition's leader; false if none is known to be ready and connected.
func (h *Host) Leader(id segment.TopicID, p int32) (LeaderInfo, bool) {
	return h.inner.Leaders.Leader(id, p)
}

// LowOnSpace reports whether a broker is known to reject records for lack of space.
func (h *Host) LowOnSpace(node metadata.NodeID) bool { return h.inner.Space.Low(node) }

// Meta returns the metadata group.
func (h *Host) Meta() *MetaGroup { return (*MetaGroup)(h.inner.Meta) }

// Missed reports whether a broker is known to be down, as opposed to not connected yet.
func (h *Host) Missed(node metadata.NodeID) bool { return h.inner.Leaders.Missed(node) }

// MoveLeader transfers a partition's leadership to the replica on a node. Any node may call it.
func (h *Host) MoveLeader(ctx context.Context, topic segment.TopicID, partition int32, to metadata.NodeID) error {
	return h.inner.MoveLeader(ctx, topic, partition, to)
}

// Node returns this broker's id.
func (h *Host) Node() metadata.NodeID { return h.inner.Node.ID() }

// Partition returns this node's replica of a partition, if it runs.
func (h *Host) Partition(id segment.TopicID, p int32) (*Partition, bool) {
	r, ok := h.inner.Partition(id, p)
	return (*Partition)(r), ok
}

// Reachable reports whether clients should be told about a broker.
func (h *Host) Reachable(node metadata.NodeID) bool { return h.inner.Leaders.Reachable(node) }

// Recover forces a partition that has lost its majority to continue with the log of one replica.
// Records that only the others held are lost.
func (h *Host) Recover(ctx context.Context, topic segment.TopicID, partition int32, from metadata.NodeID, gone []metadata.NodeID) (LeaderInfo, error) {
	return h.inner.Recovery.Recover(ctx, topic, partition, from, gone)
}

// ReplicaFailed returns why this node's replica is out of its group, nil if it is not.
func (h *Host) ReplicaFailed(id segment.TopicID, p int32) error {
	return h.inner.ReplicaFailed(id, p)
}

// Shutdown calls HandOverAll, closes the node and marks the stop as clean.
func (h *Host) Shutdown(ctx context.Context) error { return h.inner.Shutdown(ctx) }

// SteadyClock returns [Clock.Steady] of the node's clock.
func (h *Host) SteadyClock() func() (time.Time, bool) { return h.Clock().Steady }

// Survivors asks the brokers of a partition what is left of its replicas.
func (h *Host) Survivors(ctx context.Context, topic segment.TopicID, partition int32) (*Survivors, error) {
	return h.inner.Recovery.Candidates(ctx, topic, partition)
}

// Switches returns the stricter of the security switches in the metadata and those that the data
// directory remembers, which hold before the metadata is read. It neither locks nor allocates.
func (h *Host) Switches() metadata.Switches { return h.inner.Meta.Switches() }

// TornTails counts the logs whose incomplete last write was truncated when they were opened.
func (h *Host) TornTails() int64 { return h.inner.Store.TornTails() }

// Unhealed lists the corrupt ranges for which no replica has an intact copy.
func (h *Host) Unhealed() []Unhealed { return h.inner.Repair.Unrepaired() }

// Up reports whether a broker is connected; this one always is.
func (h *Host) Up(node metadata.NodeID) bool { return h.inner.Leaders.Up(node) }

// WaitReady returns when the metadata is caught up, the cluster's bootstrap is complete, and every
// local replica has a known leader or is out of its group.
func (h *Host) WaitReady(ctx context.Context) error { return h.inner.WaitReady(ctx) }

// WatchLeaders makes a non-blocking send on ch whenever a leadership changes.
func (h *Host) WatchLeaders(ch chan<- struct{}) (cancel func()) { return h.inner.Leaders.Watch(ch) }
