package server

import "math"

const (
	// segmentFiles is how many descriptors an open segment takes: its .log and .idx.
	segmentFiles = 2
	// maxSegments bounds the open segments where descriptors do not: each costs memory.
	maxSegments = 4096
)

// openSegments says how many segments a node may keep open, of those that are sealed
// and as many that are written, whose process may open limit files (RLIMIT_NOFILE; 0:
// not limited). The other half of the descriptors is for connections: a node without
// them accepts none, not even one that would delete what is too much. Replicas take no
// descriptors while they are idle, so there may be more of them.
//
// Nor may connections take the half of the segments: without a descriptor no segment is
// begun, and nobody could write for as long as some client opened connections.
func openSegments(limit int64) int {
	if limit <= 0 {
		return maxSegments
	}
	return int(min(max(1, limit/(2*2*segmentFiles)), maxSegments))
}

// openConnections says how many clients may be connected then. A part of their half is for
// files that are replaced, and for the other brokers.
func openConnections(limit int64) int {
	if limit <= 0 {
		return math.MaxInt
	}
	return int(min(max(1, limit/2-limit/16), math.MaxInt32))
}

// httpConnections says how many connections the HTTP address keeps, of that part.
func httpConnections(limit int64) int {
	const least, most = 8, 256
	if limit <= 0 {
		return most
	}
	return int(min(max(least, limit/64), most))
}
