package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/consumergroup"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/logging"
)

// Coordinator serves the groups of every partition of __consumer_offsets that this broker leads. It
// is safe for concurrent use.
type Coordinator struct {
	cfg       Config
	runtime   *coordinator.Runtime[*shard]
	consumers *consumergroup.Broker

	footprints              footprints
	groupCount, offsetCount counter
	warnings                logging.Limiter
}

// ClientInfo identifies the sender of a request.
type ClientInfo struct {
	// ID is the client id of the request header.
	ID string
	// Host is the address the client is connected from, as Kafka prints it
	// ("/127.0.0.1").
	Host string
	// Connection numbers this broker's connections in the order in which they were accepted,
	// starting at 1 (see Config.NextConnection).
	Connection uint64
	// Renew, if set, makes the client reconnect: the broker closes the connection once it has
	// responded to all requests read from it.
	Renew func()
	// Copied, when set, is called before a JoinGroup request waits for other members. The
	// coordinator has then copied the request's protocols and counts them in Config.MaxMemberBytes,
	// so the caller may free them, and the reason too.
	Copied func()
	// MayDescribe, while ACLs are enforced, reports whether the client may describe a topic. The
	// coordinator keeps it for a member that subscribes by pattern, and calls it from any goroutine.
	MayDescribe func(topic string) bool
	// LoginVersion changes when a new login on the same connection has replaced MayDescribe.
	LoginVersion uint64
	// Software is the name that the client gave in ApiVersions.
	Software string
}

// New returns a coordinator that leads nothing yet. Config.Store and Config.Partitions must be set.
func New(cfg Config) *Coordinator {
	cfg = cfg.withDefaults()
	c := &Coordinator{cfg: cfg, consumers: newConsumerBroker(&cfg)}
	c.warnings = logging.Limiter{Period: warningPeriod, Lines: warningGroups, OncePerSubject: true}
	c.runtime = coordinator.New(coordinator.Config{
		Store: cfg.Store, Partitions: cfg.Partitions, Barrier: barrierRecord,
		Now: cfg.Now, Logger: cfg.Logger, Topic: offsetsTopic, LogName: "offsets log",
		MaxAppendBytes: cfg.MaxAppendBytes, MaxQueuedBytes: cfg.MaxQueuedBytes,
		AppendTimeout: cfg.AppendTimeout, RetryDelay: cfg.RetryDelay,
	}, c.newShard)
	c.runtime.Every(cfg.SweepInterval, (*shard).sweep)
	return c
}

// Lead tells the coordinator that this broker is the ready leader of a partition in term: its no-op
// is applied (docs/internals/request-handling.md). The state is loaded in the background; until
// then requests get COORDINATOR_LOAD_IN_PROGRESS. Lead ignores a term that is not above the one it
// leads in.
func (c *Coordinator) Lead(partition int32, term segment.Term) { c.runtime.Lead(partition, term) }

// Resign tells the coordinator that this broker no longer leads a partition. Its state is dropped,
// and waiting requests get NOT_COORDINATOR. Resign does not wait for an Append or Load in flight.
func (c *Coordinator) Resign(partition int32) { c.runtime.Resign(partition) }

// Close resigns every partition, cancels the Append and Load calls in flight, and waits for all
// goroutines. It is idempotent.
func (c *Coordinator) Close() error {
	c.runtime.Close()
	c.consumers.Close()
	return nil
}

// TopicDeleted tells the coordinator that a topic was deleted whose Topic.Created is at most
// created. It queues tombstones for the topic's committed offsets in all partitions that it leads
// or is loading, and does not wait for them. Offsets of a later topic of the same name stay.
func (c *Coordinator) TopicDeleted(name string, created uint64) {
	for s := range c.runtime.All() {
		s.topicDeleted(name, created)
	}
}

// PartitionFor returns the partition of __consumer_offsets, out of n, that holds a group: Kafka's
// abs(String.hashCode(group)) % n, on which tools that read the topic rely. It returns 0 when
// n < 1.
func PartitionFor(group string, n int32) int32 { return coordinator.PartitionFor(group, n) }

// Handle serves one request of the group APIs: JoinGroup 0-9, SyncGroup 0-5, Heartbeat 0-4,
// LeaveGroup 0-5, OffsetCommit 0-10, TxnOffsetCommit 0-5, OffsetFetch 0-10, OffsetDelete 0,
// ListGroups 0-5, DescribeGroups 0-6 and DeleteGroups 0-2. The response has the request's version;
// for any other request it is nil. With Config.Consumer it also serves ConsumerGroupHeartbeat 0-1
// and ConsumerGroupDescribe 0-1.
//
// Handle blocks while a join waits for other members, a sync for the group's leader, or a write for
// replication. When ctx ends it returns at once with a retriable code, and the operation continues.
// It keeps no reference to the request's bytes.
func (c *Coordinator) Handle(ctx context.Context, request kmsg.Request, client ClientInfo) kmsg.Response {
	switch r := request.(type) {
	case *kmsg.OffsetCommitRequest:
		return c.offsetCommit(ctx, r, client)
	case *kmsg.TxnOffsetCommitRequest:
		return c.txnOffsetCommit(ctx, r, client)
	case *kmsg.OffsetFetchRequest:
		return c.offsetFetch(ctx, r)
	case *kmsg.JoinGroupRequest:
		return c.joinGroup(ctx, r, client)
	case *kmsg.HeartbeatRequest:
		return c.heartbeat(r)
	case *kmsg.LeaveGroupRequest:
		return c.leaveGroup(r)
	case *kmsg.SyncGroupRequest:
		return c.syncGroup(ctx, r)
	case *kmsg.DescribeGroupsRequest:
		return c.describeGroups(r)
	case *kmsg.ListGroupsRequest:
		return c.listGroups(r)
	case *kmsg.DeleteGroupsRequest:
		return c.deleteGroups(ctx, r)
	case *kmsg.OffsetDeleteRequest:
		return c.offsetDelete(ctx, r)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		if c.servesConsumerGroups() {
			return c.consumerHeartbeat(ctx, r, client)
		}
	case *kmsg.ConsumerGroupDescribeRequest:
		if c.servesConsumerGroups() {
			return c.describeConsumerGroups(r)
		}
	}
	return nil
}
