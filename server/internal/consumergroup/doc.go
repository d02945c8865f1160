// Package consumergroup is the state machine of a consumer group of KIP-848, in which the
// coordinator assigns the partitions and members only send heartbeats. Package groups keeps such
// groups in the same shards as classic ones, and owns their committed offsets.
//
//	broker := consumergroup.NewBroker(cfg)   // one for the coordinator
//	shard := broker.NewShard(s)              // one for each load of a partition
//	heartbeat, failure := consumergroup.NewHeartbeat(request, client, connection)
//	// With the shard's lock, which guards all its groups:
//	group := shard.NewGroup(id, owner)
//	group.Heartbeat(heartbeat, reply)
//
// # Epochs
//
// The group epoch rises when a member, a subscription or a subscribed topic changes. An assignor
// then computes a target for that epoch (target.go). Each member moves towards its target in its
// own heartbeats (reconcile.go): it first gives up what it must, then takes the target's epoch and
// the partitions that are free. So a partition goes to a member only after its last owner has
// confirmed the revocation or was removed, and members whose partitions stay never pause.
//
// # Writes
//
// A group changes its memory and queues Kafka's records for the change (record.go) in one step. It
// responds once all that it has queued is durable, and any failed write reloads the shard. A
// heartbeat that changes nothing writes nothing. Sessions and timeouts start anew at a load.
//
// # Classic members
//
// During a migration a group also has members that use JoinGroup, SyncGroup and Heartbeat
// (classic.go). convert.go turns a classic group into a consumer group and back.
package consumergroup
