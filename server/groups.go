package server

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/groups"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// maxGroupWrite bounds one write of a coordinator: a group's state, or one commit. It leaves room
// below configs.MaxBatchBytes. The topic's max.message.bytes applies to producers only.
const maxGroupWrite = 48 << 20

// groupService connects the group coordinators with the connections on one side
// and the partitions of __consumer_offsets on the other.
type groupService struct {
	coordinator *groups.Coordinator
	stopping    context.Context // as node.stopping
}

// The requests that wait for other members of their group.
const (
	keyJoinGroup = 11
	keySyncGroup = 14
)

// growsWithGroup reports whether a request carries subscriptions, assignments or commits. The
// coordinator has limits of its own for those, which it responds to and logs.
func growsWithGroup(key int16) bool {
	return key == keyJoinGroup || key == keySyncGroup || key == int16(kmsg.OffsetCommit)
}

// newGroupService makes the coordinators of a node; none leads anything until
// follow says so.
func newGroupService(n *node) groupService {
	s := n.settings
	ms := func(name string) time.Duration { return time.Duration(s.Number(name)) * time.Millisecond }
	delay := ms("group.initial.rebalance.delay.ms")
	if delay == 0 {
		delay = -1 // 0 would be the default
	}
	metadataBytes := int(s.Number("offset.metadata.max.bytes"))
	if metadataBytes == 0 {
		metadataBytes = -1 // likewise
	}
	store := offsetsStore(n.cluster)
	return groupService{stopping: n.stopping, coordinator: groups.New(groups.Config{
		Store:      store,
		Partitions: store.Partitions,
		Topics: func(name string) (groups.Topic, bool) {
			return coordinatedTopic(n.cluster.View().TopicNamed(name))
		},
		TopicsByID: func(id segment.TopicID) (groups.Topic, bool) {
			return coordinatedTopic(n.cluster.View().Topic(id))
		},
		CatchUp: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return n.cluster.CaughtUp(ctx)
		},
		Confirm:               store.Confirm,
		NextConnection:        func() uint64 { return n.accepted.Load() + 1 },
		Logger:                n.logger,
		InitialRebalanceDelay: delay,
		MinSessionTimeout:     ms("group.min.session.timeout.ms"),
		MaxSessionTimeout:     ms("group.max.session.timeout.ms"),
		MaxMemberBytes:        s.Number("millrace.group.memory.bytes"),
		MaxGroupSize:          int(s.Number("group.max.size")),
		MaxGroups:             int(s.Number("millrace.max.groups")),
		MaxCommittedOffsets:   int(s.Number("millrace.max.committed.offsets")),
		MaxGroupStateBytes:    int(s.Number("millrace.group.state.max.bytes")),
		MaxMetadataBytes:      metadataBytes,
		MaxAppendBytes:        maxGroupWrite,
		Retention:             time.Duration(max(s.Number("offsets.retention.minutes"), 0)) * time.Minute,
	})}
}

// coordinatedTopic is a topic that was looked up, as the coordinators need it.
func coordinatedTopic(t *metadata.Topic, found bool) (groups.Topic, bool) {
	if !found {
		return groups.Topic{}, false
	}
	return groups.Topic{Name: t.Name, ID: t.ID, Created: t.Index, Partitions: int32(len(t.Partitions))}, true
}

// handle passes a request of a group to its coordinator.
func (g groupService) handle(ctx context.Context, r *request) (kmsg.Response, error) {
	if r.Key == keyJoinGroup || r.Key == keySyncGroup {
		// These wait for other members, up to minutes, and change nothing by being
		// given up: the client looks for the coordinator again.
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(g.stopping, cancel)()
	}
	return g.coordinator.Handle(ctx, r.Body, groups.ClientInfo{
		ID: r.ClientID, Host: "/" + r.client.Host(), Connection: r.client.number, Renew: r.client.Drain,
		Copied: r.free,
	}), nil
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

// follow tells the coordinators which partitions of __consumer_offsets this node
// leads, and which topics are gone, until stop.
func (g groupService) follow(n *node, stop <-chan struct{}) {
	changed := make(chan struct{}, 1)
	defer n.leaders.watch(changed)()
	defer n.cluster.WatchMetadata(changed)()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { g.watchTopics(n, stop) })
	offsetsStore(n.cluster).Follow(g.coordinator, changed, stop)
}

// watchTopics calls dropTopics for each new view of the metadata, until stop.
func (g groupService) watchTopics(n *node, stop <-chan struct{}) {
	changed := make(chan struct{}, 1)
	defer n.cluster.WatchMetadata(changed)()
	topics := map[segment.TopicID]*metadata.Topic{}
	var index uint64
	for {
		if view := n.cluster.View(); view.Index() != index {
			index = view.Index()
			g.dropTopics(n, view, topics)
		}
		select {
		case <-changed:
		case <-stop:
			return
		}
	}
}

// dropTopics tells the coordinators which of the known topics are gone, and
// learns the new ones.
func (g groupService) dropTopics(n *node, view *metadata.View, known map[segment.TopicID]*metadata.Topic) {
	gone := false
	for id, t := range known {
		if _, ok := view.Topic(id); !ok {
			delete(known, id)
			gone = true
			g.coordinator.TopicDeleted(t.Name, t.Index)
		}
	}
	if gone {
		n.live.Prune(view)
		n.meters.Prune(n.cluster.View)
	}
	if len(known) == view.TopicCount() {
		return
	}
	for t := range view.Topics() {
		known[t.ID] = t
	}
}

// offsetsStore returns the store over this broker's replicas of __consumer_offsets.
func offsetsStore(c cluster) *coordinator.TopicStore {
	return coordinator.NewTopicStore(coordinatorCluster{c}, offsetsTopic)
}

// coordinatorCluster adapts a cluster to coordinator.Cluster.
type coordinatorCluster struct{ cluster }

func (c coordinatorCluster) Replica(topic segment.TopicID, number int32) (coordinator.Replica, bool) {
	p, ok := c.Partition(topic, number)
	return coordinatorReplica{p}, ok && c.ReplicaFailed(topic, number) == nil
}

// coordinatorReplica adapts a partition to coordinator.Replica.
type coordinatorReplica struct{ partition }

func (r coordinatorReplica) Propose(ctx context.Context, frame []byte, guard replication.Guard) coordinator.Proposal {
	return r.partition.Propose(ctx, frame, guard)
}

func (r coordinatorReplica) Log() coordinator.Log { return r.partition.Log() }

// close ends the coordinators.
func (g groupService) close() error { return g.coordinator.Close() }
