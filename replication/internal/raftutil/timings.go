package raftutil

import (
	"cmp"
	"time"
)

// Timings are the clocks of the raft groups. Each group pays for them all the time, so
// those of partitions are long, and no failover waits for them: a node that is down is
// found by the failure detector, and a group that has no leader otherwise by orphans.go.
type Timings struct {
	// Heartbeat and Election are raft's time-outs: how long a follower waits for
	// its leader, and a candidate for votes. Default 16 s, 1 s in the metadata group.
	Heartbeat, Election time.Duration
	// Lease is how long a leader goes on without an answer from a majority; at
	// most Heartbeat, which is its default if that is set. Else 10 s; one whose followers
	// are known to be gone steps down sooner. 1 s in the metadata group.
	Lease time.Duration
	// Beat is the time between two heartbeats to a follower, if it is longer than raft's
	// own, which are a tenth to a fifth of Heartbeat. Two must fit into Heartbeat, and one
	// into Lease, with time for the answer. Default a hundredth of Heartbeat if that is set,
	// so that they only wait for each other; else 4 s. Not used in the metadata group.
	Beat time.Duration
	// Commit is how often a leader asks its followers whether they still agree with it, and
	// tries again what has failed; where nothing has happened that costs no message. Default
	// 10 s, 250 ms in the metadata group.
	Commit time.Duration
}

// PartitionTimings fills in what is zero with the defaults of a partition.
func PartitionTimings(t Timings) Timings {
	return t.or(Timings{Heartbeat: 16 * time.Second, Lease: 10 * time.Second, Beat: 4 * time.Second, Commit: 10 * time.Second})
}

// MetadataTimings fills in what is zero with the defaults of the metadata group.
func MetadataTimings(t Timings) Timings {
	return t.or(Timings{Heartbeat: time.Second, Lease: time.Second, Commit: 250 * time.Millisecond})
}

// or fills in what is zero.
func (t Timings) or(d Timings) Timings {
	if t.Heartbeat == 0 {
		t.Heartbeat, t.Lease, t.Beat = d.Heartbeat, cmp.Or(t.Lease, d.Lease), cmp.Or(t.Beat, d.Beat)
	}
	t.Election = cmp.Or(t.Election, t.Heartbeat)
	t.Lease = cmp.Or(t.Lease, t.Heartbeat)
	t.Beat = cmp.Or(t.Beat, t.Heartbeat/100)
	t.Commit = cmp.Or(t.Commit, d.Commit)
	return t
}
