// Package state has no code. The packages below it keep Raft's own state on disk:
//
//	votes    the partitions' terms and votes
//	metadb   the metadata group's log, votes and snapshots
//	witness  a marker that reveals a file that has gone back to an earlier state
package state
