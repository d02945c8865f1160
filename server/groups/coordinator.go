package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// Coordinator serves the groups of every partition of __consumer_offsets that
// this node leads. All methods may be called at any time from any goroutine.
type Coordinator struct {
	cfg     Config
	runtime *coordinator.Runtime[*shard]

	footprints              footprints
	groupCount, offsetCount counter
	warnings                warnings
}

// ClientInfo says who sent a request.
type ClientInfo struct {
	// ID is the client id of the request header.
	ID string
	// Host is the address the client is connected from, as Kafka prints it
	// ("/127.0.0.1").
	Host string
	// Connection numbers the connections of this node in the order in which they were
	// accepted, from 1 on (see Config.NextConnection).
	Connection uint64
	// Renew, when set, makes the client connect anew: its connection ends once all that
	// was read from it is answered.
	Renew func()
	// Copied, when set, is called before a JoinGroup request waits for other members. The
	// coordinator has then copied the request's protocols and counts them in Config.MaxMemberBytes,
	// so the caller may free them, and the reason too.
	Copied func()
}

// New makes a coordinator that leads nothing yet. Config.Store and
// Config.Partitions must be set.
func New(cfg Config) *Coordinator {
	cfg = cfg.withDefaults()
	c := &Coordinator{cfg: cfg}
	c.warnings.byMessage = make(map[string]*warning)
	c.runtime = coordinator.New(coordinator.Config{
		Store: runtimeStore(cfg.Store), Partitions: cfg.Partitions, Barrier: barrierRecord,
		Now: cfg.Now, Logger: cfg.Logger, Topic: offsetsTopic, LogName: "offsets log",
		MaxAppendBytes: cfg.MaxAppendBytes, MaxQueuedBytes: cfg.MaxQueuedBytes,
		AppendTimeout: cfg.AppendTimeout, RetryDelay: cfg.RetryDelay,
	}, c.newShard)
	c.runtime.Every(cfg.SweepInterval, (*shard).sweep)
	return c
}

// Lead says that this node is the ready leader of a partition in term
// (docs/internals/request-handling.md: its no-op is applied). The state is loaded in the
// background; until then requests are answered COORDINATOR_LOAD_IN_PROGRESS. A term that is not
// above the one already led changes nothing.
func (c *Coordinator) Lead(partition int32, term segment.Term) { c.runtime.Lead(partition, term) }

// Resign says that this node does not lead a partition any more: its state is
// dropped, and everything that waits is answered NOT_COORDINATOR. It does not
// wait for an Append or Load under way.
func (c *Coordinator) Resign(partition int32) { c.runtime.Resign(partition) }

// Close resigns every partition and waits for all goroutines, so also for Append
// and Load calls, whose context it ends. It is idempotent.
func (c *Coordinator) Close() error {
	c.runtime.Close()
	return nil
}

// TopicDeleted says that the topic name whose Created is at most created was
// deleted: every committed position of it is given a tombstone, in the partitions
// led now and in those loading. It does not wait for that. Positions of a later
// topic of the same name stay.
func (c *Coordinator) TopicDeleted(name string, created uint64) {
	for s := range c.runtime.All() {
		s.topicDeleted(name, created)
	}
}

// PartitionFor returns the partition of __consumer_offsets, out of n, that holds a group: Kafka's
// abs(String.hashCode(group)) % n, on which tools that read the topic rely. It returns 0 when
// n < 1.
func PartitionFor(group string, n int32) int32 { return coordinator.PartitionFor(group, n) }

// Handle answers one request of the group APIs: JoinGroup 0-9, SyncGroup 0-5,
// Heartbeat 0-4, LeaveGroup 0-5, OffsetCommit 0-10, OffsetFetch 0-10, OffsetDelete
// 0, ListGroups 0-5, DescribeGroups 0-6 and DeleteGroups 0-2. The response has the
// request's version; for any other request it is nil. Handle blocks while a join
// waits for other members, a sync for its leader, and a write for its disks; when
// ctx ends, it returns at once with a retriable code, and what was begun goes on.
// It keeps no byte of the request.
func (c *Coordinator) Handle(ctx context.Context, request kmsg.Request, client ClientInfo) kmsg.Response {
	switch r := request.(type) {
	case *kmsg.OffsetCommitRequest:
		return c.offsetCommit(ctx, r, client)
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
	}
	return nil
}
