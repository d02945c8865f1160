// Package raftadapter has no code. The packages below it exist because of hashicorp/raft, and
// docs/internals/raft.md lists what they assume of that library:
//
//	raftgroup    a group's messages on the connections: what a leader sends when, and what a follower accepts
//	progress     what a leader knows about each follower, and when a follower is in sync
//	raftutil     what the partitions' groups and the metadata's share on top of it
//	timeouts     turns its timers off, so that the transport keeps raft's timeouts and an idle group sleeps
//	suspend      stops the instance of an idle follower, and starts another on demand
//	assumptions  tests the library alone, and warns of a program that has another version of it
//
// Further workarounds lie where they act, in raftgroup and in partition/replica. That page names each
// with its file and its test.
package raftadapter
