package monitoring

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/replication/metadata"
)

// checkSynced fails from the broker's start until it finds all of the broker's replicas in sync.
// After that it always passes: a rolling restart must wait for a broker that catches up, but the
// failure of one broker must not make the others unready.
func (s *Server) checkSynced() Check {
	check := Check{Name: "synced"}
	if s.synced.Load() {
		check.OK = true
		return check
	}

	// Until then the metadata may lack replicas that the broker has.
	if !isClosed(s.config.Ready) {
		check.Detail = "the broker is not ready"
		return check
	}

	behind := replicasBehind(s.config.Cluster)
	if behind > 0 {
		check.Detail = fmt.Sprintf("replicas that are not in sync yet: %d", behind)
		return check
	}

	s.synced.Store(true)
	check.OK = true
	return check
}

// replicasBehind counts the partitions that depend on this broker, and whose leader does not report
// it as in sync.
func replicasBehind(cluster Cluster) int {
	self := cluster.Node()
	behind := 0
	for topic := range cluster.View().Topics() {
		for number, partition := range topic.Partitions {
			if !countsOn(partition, self) {
				continue
			}

			leader, _ := cluster.Leader(topic.ID, int32(number)) // without one, no replica is in sync
			if !slices.Contains(leader.InSync, self) {
				behind++
			}
		}
	}
	return behind
}

// countsOn reports whether a partition needs a node's replica to outlast the restart of another.
func countsOn(partition metadata.Partition, node metadata.NodeID) bool {
	if _, assigned := partition.On(node); !assigned {
		return false
	}

	// A replica that a move is still copying was never part of the majority.
	adding, removing := partition.Moves()
	if slices.Contains(adding, node) {
		return false
	}

	// A partition's only replica is not affected by the restart of another broker.
	return len(partition.Replicas)+len(removing) > 1
}
