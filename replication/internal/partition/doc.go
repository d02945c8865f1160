// Package partition has no code. The packages below it are a broker's replicas:
//
//	replica       one member of a partition's Raft group, on its log
//	replicaset    the replicas of this broker in memory: running, failed or not yet created
//	replicastore  the same on disk: creating, opening, removing and quarantining them
//	seeding       the copy of a log to a replica that is new or far behind
//	backlog       how many records follow a committed offset, for the metrics of lag
//
// Package host/manager decides which replicas run. Package raftadapter/progress says when a follower is
// in sync.
package partition
