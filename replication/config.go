package replication

import (
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/cleanup"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/policies"
)

// Config says where a node is, who it is and whom it joins.
type Config = host.Config

// Timings are the time-outs of the raft groups.
type Timings = raftutil.Timings

// Archive is for package server. It keeps cleanup from removing what is not archived yet.
type Archive = host.Archive

// Readers keeps a retention that nobody has chosen from passing a known reader.
type Readers = cleanup.Readers

// Expiry describes expired records that may wait for readers.
type Expiry = cleanup.Expiry

// ExpiryOf returns what has expired in a log, or false if nothing has.
func ExpiryOf(id GroupID, l *log.Log, policy policies.Topic, now time.Time) (_ Expiry, found bool) {
	return cleanup.ExpiryOf(id, l, policy, now)
}

// Observer is told what the partitions do, for metrics.
type Observer = replica.Observer
