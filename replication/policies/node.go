// Package policies has the values by which a broker's settings steer replication. Package configs makes
// them and the parts of replication follow them, so neither imports the other.
package policies

import "time"

// Cleaner says how a node compacts; zero values stand for the defaults.
type Cleaner struct {
	// Interval is the time between two rounds, in which all compacted partitions get a turn; 15 seconds.
	Interval time.Duration
	// Horizons is the least time between two clean horizons that a replica proposes; a minute.
	Horizons time.Duration
	// Rate bounds what is read and written together, in bytes a second; 128 MiB.
	Rate int64
	// MapBytes bounds the memory for keys, of all compactions together; see log.Cleaning. 128 MiB.
	MapBytes int64
	// Threads is how many logs are compacted at a time, beside one of an internal topic; 1.
	Threads int
}

// Scrub says how a node reads its replicas to find corruption while other replicas still have
// intact copies. Nothing else reads a follower's files, or old ones.
type Scrub struct {
	// Interval is the time from the start of one pass over everything to the next; 0: never.
	Interval time.Duration
	// Rate is how many bytes are read a second at most.
	Rate int64
}

// Balance says when leadership returns to preferred replicas.
type Balance struct {
	// Interval is how often a leader checks; 0: never.
	Interval time.Duration
	// Percentage of the partitions of which a broker is the preferred leader may be led
	// by others before anything is moved to it.
	Percentage int
}

// Rebalance says which replicas move without an operator's command; with the zero value none do.
type Rebalance struct {
	// Fill gives a broker that was added to the cluster its share of the replicas. It also moves
	// replicas that share a rack, or lie on a volume that is nearly full.
	Fill bool
	// InternalFactor is how many replicas internal topics get when there are brokers for
	// them; 0: as many as they have.
	InternalFactor int
	// DefaultFactor is the same for the topics that have metadata.Topic.DefaultReplicas.
	DefaultFactor int
	// ReplaceAfter is how long a broker must be down until its replicas are recreated on
	// others; 0: never.
	ReplaceAfter time.Duration
	// Quiet is how long no broker must have come or gone, and no operator have moved replicas, before
	// the moves of Fill and DefaultFactor begin.
	Quiet time.Duration
	// Bytes bounds the total size of the partitions that move concurrently; a larger partition
	// moves alone.
	Bytes int64
	// BytesPerBroker makes Bytes hold for the moves to each broker, instead of for the whole cluster.
	BytesPerBroker bool
}

// Responses say how a cluster responds to brokers that are impaired or down.
type Responses struct {
	// AvoidImpaired keeps leaderships and new replicas away from impaired brokers.
	AvoidImpaired bool
	// ReplaceAfter is how long a broker must be down until it is gone; 0: never.
	ReplaceAfter time.Duration
}
