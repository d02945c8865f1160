package replication

import (
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/cleanup"
	"github.com/millrace/millrace/replication/internal/election/handover"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/placement/balancer"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/scrub"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
)

// Config says where a node is, who it is and whom it joins.
type Config = host.Config

// Timings are the time-outs of the raft groups.
type Timings = raftutil.Timings

// Policy is a topic's configuration as its logs need it.
type Policy = replica.Policy

// Archive is for package server. It keeps cleanup from removing what is not archived yet.
type Archive = host.Archive

// Readers keeps a retention that nobody has chosen from passing a known reader.
type Readers = cleanup.Readers

// Expiry describes expired records that may wait for readers.
type Expiry = cleanup.Expiry

// ExpiryOf returns what has expired in a log, or false if nothing has.
func ExpiryOf(id GroupID, l *log.Log, policy Policy, now time.Time) (_ Expiry, found bool) {
	return cleanup.ExpiryOf(id, l, policy, now)
}

// Cleaner configures compaction.
type Cleaner = cleanup.CleanerSettings

// Scrub says how often all replicas are read and verified.
type Scrub = scrub.Scrub

// Balance says when leadership returns to preferred replicas.
type Balance = handover.Balance

// Rebalance says which replicas move without an operator's command.
type Rebalance = balancer.Rebalance

// Observer is told what the partitions do, for metrics.
type Observer = replica.Observer

// DefaultReserve as Config.DiskReserve is 5 GiB or 5% of the volume, whichever is smaller.
const DefaultReserve = diskspace.DefaultReserve
