// Package groups coordinates consumer groups: Kafka's classic group protocol (JoinGroup, SyncGroup,
// Heartbeat, LeaveGroup) with static members, and the committed offsets of groups and of consumers
// outside any group. It also holds the consumer groups of KIP-848, whose state machine
// is server/internal/consumergroup.
//
// A [Coordinator] serves the groups of all partitions of __consumer_offsets that a broker leads:
//
//	c := groups.New(groups.HostConfig(host))
//	defer c.Close()
//	c.Lead(partition, term) // this broker has become the partition's ready leader
//	response := c.Handle(ctx, request, groups.ClientInfo{ID: clientID, Host: "/127.0.0.1"})
//
// The caller must call Lead and Resign as leadership changes, and TopicDeleted for each deleted
// topic.
//
// # Where state lives
//
// A group belongs to one partition of __consumer_offsets ([PartitionFor]), and that partition's
// ready leader coordinates it. All that must outlive the leader is in the partition's log, in
// Kafka's own record formats:
//
//	key                                              value (null: a tombstone)
//	int16 0|1, group, topic, int32 partition         committed offset, v3
//	int16 2, group                                   generation and members, v3
//	int16 3|6, group and int16 5|7|8, group, member  a consumer group of KIP-848
//	int16 10000 to 10003, group, ...                 a share group, in formats of our own
//
// The last record of a key counts. A rebalance in progress, sessions and waiting requests are in
// memory only. A new leader takes over the last generation with its members and restarts their
// sessions, so a stable group continues without a rebalance. footprint.go bounds the memory of
// members, and limits.go the number of groups and committed offsets.
//
//	Coordinator   dispatches requests; holds the limits
//	  shard       the state machine of one partition led in one term; one lock for all its groups
//	    group     rebalance state, members, durable offsets
//
// # Writes
//
// Shards run on the runtime of server/internal/coordinator, whose package comment explains the
// order of writes and what follows an unknown outcome. For groups that means:
//
//   - Commits become visible in the order of the log. No offset is visible, and no member learns
//     its assignment, before it is durable on a majority.
//   - Deletes write tombstones for queued commits too, because those will precede them in the log.
//   - After an unknown outcome, waiting requests get COORDINATOR_NOT_AVAILABLE, on which clients
//     look for the coordinator and retry. No offset is returned until the shard has loaded its
//     partition again, so none goes back. The barrier is a tombstone for an offset of the topic "".
//
// A commit that was delayed in the network is the other way in which an offset could go back;
// late.go has the rule against it.
//
// Offsets that are committed in a transaction stay pending until its marker, which the caller
// passes to [Coordinator.WriteMarker]; see pending.go.
//
// # What is never guessed
//
// Only a loaded shard returns -1 ("no committed offset") for an offset that is not in memory. An
// offset whose record cannot be decoded gets an error, because -1 would make a consumer start over.
// A negative offset that a client commits is stored and returned like any other.
//
// Beside Kafka's key and value, an offset's record has a header with the metadata index at which
// its topic was created. A topic that is deleted and created again under its name has a larger
// index, so offsets of the old topic are neither returned nor kept, whichever broker was down when
// it was deleted. (Kafka's value v4 has the topic id for this; tools before 4.1 cannot read it.)
//
// # Assumptions
//
// The [coordinator.Store] keeps its contract: it rejects a batch when the term has changed, and a later Replay
// delivers a confirmed batch. Timeouts are local to the leader and need no agreement between
// clocks. Kafka's behavior is the reference for everything that a client can see; where this
// package differs, the code says why.
package groups
