// Package progress is what a leader knows about each follower, and says when a follower is in sync.
// hashicorp/raft keeps its own account private, so package raftgroup reports each request and response
// to a [Progress]. The package does no I/O and reads no clock.
//
// # States
//
// A follower is in one [State]. Each term begins with all followers in Probing.
//
//	Probing      ── acknowledges an entry ──────────────────> Replicating
//	Replicating  ── lacks an entry that it acknowledged ────> Probing
//	either       ── its node or its replica is unavailable ─> Away
//	Away         ── responds about its log ─────────────────> Replicating, or Probing if it holds no match
//
// # When a follower is in sync
//
// That depends on who asks, since a wrong answer costs each of them something else. All rules are in
// insync.go:
//
//	InSyncForClients     It is not away, and was caught up within 10 s. This is Kafka's in-sync set.
//	InSyncForCommits     It has all committed entries. It has the rest too, or responded within 1 s.
//	InSyncForMembership  It is not away, and responded within 10 s. It has all committed entries, or was
//	                     caught up within 2 s.
//	InSyncForMetadata    It has all committed entries.
//	InSyncForHandover    It has every entry.
//	InSyncForIdling      It is not away, has every entry, and knows the commit index.
//
// Callers add what a leader does not learn from responses, such as whether the broker is connected and
// whether the replica votes.
package progress
