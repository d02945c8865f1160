// Package election has no code. Raft's votes decide who leads a group. The packages below this one
// decide when there is an election, and who stands in it (docs/internals/failover.md):
//
//	ranking   which broker should lead, and which should not: one that is drained, impaired or low on space
//	failover  finds the groups that have lost their leader, and schedules their elections
//	handover  moves leaderships away from a broker that runs, and back to the preferred replicas
//	priority  which partitions open, elect and hand over first, and at what pace
//	leaders   who leads each partition now, told from broker to broker
//
// Some elections need what only one member of a group knows, so that member begins them. It too
// chooses by the ranking:
//
//	A group starts without a leader.        partition/replica/groupup.go, metagroup/election.go
//	A leader's disk hangs or fails.         hungdisk.go in the same two packages
//	A follower on probation needs a term.   partition/replica/probation.go
//	The metadata has a better leader.       metagroup/handover.go
//
// Package raftadapter/raftgroup makes raft campaign when one of these asks it to (campaign.go), and
// has a leader step down that has lost its majority (stepdown.go).
package election
