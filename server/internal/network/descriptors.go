package network

import "math"

const (
	// segmentFiles is how many descriptors an open segment takes: its .log and .idx.
	segmentFiles = 2
	// maxSegments bounds the open segments where descriptors do not: each costs memory.
	maxSegments = 4096
)

// MaxOpenSegments returns how many sealed segments, and as many active ones, a broker may keep open
// if its process may open limit files (RLIMIT_NOFILE; 0 means no limit). The other half of the
// descriptors is for connections: a broker without descriptors accepts no client, not even one that
// would delete the excess topics. Idle replicas take no descriptors, so there may be more replicas.
//
// Connections may not take the segments' half either. Without a descriptor no segment can be
// created, and no producer could write for as long as some client kept opening connections.
func MaxOpenSegments(limit int64) int {
	if limit <= 0 {
		return maxSegments
	}
	return int(min(max(1, limit/(2*2*segmentFiles)), maxSegments))
}

// MaxConnections returns how many clients may be connected under that limit. A part of their half
// is set aside for files that are being replaced and for the other brokers.
func MaxConnections(limit int64) int {
	if limit <= 0 {
		return math.MaxInt
	}
	return int(min(max(1, limit/2-limit/16), math.MaxInt32))
}

// MaxHTTPConnections returns how many connections the HTTP address may keep, out of that part.
func MaxHTTPConnections(limit int64) int {
	const least, most = 8, 256
	if limit <= 0 {
		return most
	}
	return int(min(max(least, limit/64), most))
}
