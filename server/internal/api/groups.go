package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/share"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/routing"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// maxGroupWrite bounds one write of a coordinator: a group's state, or one commit. It leaves room
// below configs.MaxBatchBytes. The topic's max.message.bytes applies to producers only.
const maxGroupWrite = 48 << 20

// groupHandlers serves the consumer group APIs through the group coordinator, which it connects to
// the partitions of __consumer_offsets.
type groupHandlers struct {
	coordinator *groups.Coordinator
	store       *coordinator.TopicStore
	meta        *metadataClient
	router      *routing.Router
	deleted     func(ctx context.Context, ids []string) // gets the groups that may just have been deleted
}

// newGroupHandlers starts the coordinator, which leads no partition until run tells it to.
// nextConnection returns the number that the next client connection will get.
func newGroupHandlers(d Deps, meta *metadataClient, rpc *txnrpc.Client, nextConnection func() uint64) *groupHandlers {
	s := d.Configs.Static()
	ms := func(name string) time.Duration { return time.Duration(s.Number(name)) * time.Millisecond }
	delay := ms("group.initial.rebalance.delay.ms")
	if delay == 0 {
		delay = -1 // 0 would be the default
	}
	metadataBytes := int(s.Number("offset.metadata.max.bytes"))
	if metadataBytes == 0 {
		metadataBytes = -1 // likewise
	}
	store := offsetsStore(meteredCluster{d.Cluster, d.Router})
	return &groupHandlers{store: store, meta: meta, router: d.Router, coordinator: groups.New(groups.Config{
		Store:      store,
		Partitions: store.Partitions,
		Topics: func(name string) (groups.Topic, bool) {
			return coordinatedTopic(meta.View().TopicNamed(name))
		},
		TopicsByID: func(id segment.TopicID) (groups.Topic, bool) {
			return coordinatedTopic(meta.View().Topic(id))
		},
		CatchUp: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return meta.CaughtUp(ctx)
		},
		Confirm:               store.Confirm,
		VerifyTransaction:     offsetsVerifier(meta, rpc),
		NextConnection:        nextConnection,
		Logger:                d.Logger,
		InitialRebalanceDelay: delay,
		MinSessionTimeout:     ms("group.min.session.timeout.ms"),
		MaxSessionTimeout:     ms("group.max.session.timeout.ms"),
		MaxGroupSize:          int(s.Number("group.max.size")),
		MaxGroupStateBytes:    int(s.Number("millrace.group.state.max.bytes")),
		MaxMetadataBytes:      metadataBytes,
		MaxAppendBytes:        maxGroupWrite,
		Consumer:              consumerSettings(d.Configs, meta, d.Switches),
		Share:                 share.GroupSettings(d.Configs, meta.View),
		Limits:                d.Configs.Limits,
		Clock:                 d.Clock,
	})}
}

// coordinatedTopic converts the result of a topic lookup for the coordinator.
func coordinatedTopic(t *metadata.Topic, found bool) (groups.Topic, bool) {
	if !found {
		return groups.Topic{}, false
	}
	return groups.Topic{Name: t.Name, ID: t.ID, Created: t.Index, FirstEpoch: int32(t.StartTerm), Partitions: int32(len(t.Partitions))}, true
}

// forward passes a request to the coordinator.
func (h *groupHandlers) forward(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.coordinator.Handle(ctx, r.Body, r.sender()), nil
}

// sender describes the request's client to the group coordinator.
func (r *request) sender() groups.ClientInfo {
	return groups.ClientInfo{
		ID: r.ClientID, Host: "/" + r.client.Host(), Connection: r.client.number, Renew: r.client.Drain,
		Copied: r.free, MayDescribe: r.client.caller.Viewer(), LoginVersion: r.client.GroupsVersion, Software: r.client.software,
	}
}

// forwardAndWait is forward for a request that may wait for other members for minutes. A stopping
// broker cancels it, which changes nothing: the client looks for the coordinator again.
func (h *groupHandlers) forwardAndWait(ctx context.Context, r *request) (kmsg.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(h.meta.stopping, cancel)()
	return h.forward(ctx, r)
}

// free drops the body of a JoinGroup request that the coordinator has copied, and returns its
// memory. Otherwise the members of a large group would hold all request memory while they wait for
// the rest, whose requests could then not be read.
func (r *request) free() {
	if join, ok := r.Body.(*kmsg.JoinGroupRequest); ok {
		join.Protocols, join.Reason, join.UnknownTags = nil, nil, kmsg.Tags{}
		r.ReleaseMemory()
	}
}

// run tells the coordinator which partitions of __consumer_offsets this broker leads, until ctx ends.
func (h *groupHandlers) run(ctx context.Context) {
	changed := make(chan struct{}, 1)
	defer h.router.Watch(changed)()
	defer h.meta.WatchMetadata(changed)()
	h.store.Follow(h.coordinator, changed, ctx.Done())
}

// offsetsStore returns the store over this broker's replicas of __consumer_offsets.
func offsetsStore(c routing.Cluster) *coordinator.TopicStore {
	return coordinator.NewTopicStore(coordinatorCluster{c}, protocol.OffsetsTopic)
}

// meteredCluster is a routing.Cluster whose replicas count what a coordinator writes.
type meteredCluster struct {
	routing.Cluster
	router *routing.Router
}

func (c meteredCluster) Partition(topic segment.TopicID, number int32) (routing.Partition, bool) {
	p, ok := c.Cluster.Partition(topic, number)
	if !ok {
		return p, false
	}
	return c.router.Metered(topic, p), true
}

// coordinatorCluster adapts a routing.Cluster to coordinator.Cluster.
type coordinatorCluster struct{ routing.Cluster }

func (c coordinatorCluster) Replica(topic segment.TopicID, number int32) (coordinator.Replica, bool) {
	p, ok := c.Partition(topic, number)
	return coordinatorReplica{p}, ok && c.ReplicaFailed(topic, number) == nil
}

// coordinatorReplica adapts a routing.Partition to coordinator.Replica.
type coordinatorReplica struct{ routing.Partition }

func (r coordinatorReplica) Propose(ctx context.Context, frame []byte, guard replication.Guard) coordinator.Proposal {
	return r.Partition.Propose(ctx, frame, guard)
}

func (r coordinatorReplica) Log() coordinator.Log { return r.Partition.Log() }

// offsetsVerifier returns groups.Config.VerifyTransaction.
func offsetsVerifier(meta *metadataClient, rpc *txnrpc.Client) func(context.Context, *kmsg.TxnOffsetCommitRequest, int32) (segment.TxnStamp, int16) {
	return func(ctx context.Context, r *kmsg.TxnOffsetCommitRequest, partition int32) (segment.TxnStamp, int16) {
		topic, exists := meta.View().TopicNamed(protocol.OffsetsTopic)
		if !exists {
			return segment.TxnStamp{}, kerr.CoordinatorNotAvailable.Code
		}
		response := rpc.Verify(ctx, txnrpc.VerifyRequest{
			TransactionalID: r.TransactionalID, ProducerID: r.ProducerID, Epoch: r.ProducerEpoch, Add: r.Version >= 5,
			Partitions: []txnrpc.Partition{{Topic: protocol.OffsetsTopic, TopicID: topic.ID, Number: partition}},
		})
		return response.Stamp, response.Codes[0]
	}
}
