package monitoring

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/replication/metadata"
)

// updateSynced looks whether all of the broker's replicas are in sync, and records it once they are.
// From then on the check that it returns always passes: a rolling restart must wait for a broker
// that catches up, but the failure of one broker must not make the others unready.
func (s *Server) updateSynced() Check {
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
			if !needsReplica(partition, self) {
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

// needsReplica reports whether a partition needs a node's replica to keep its majority while another
// broker restarts.
func needsReplica(partition metadata.Partition, node metadata.NodeID) bool {
	if _, assigned := partition.On(node); !assigned {
		return false
	}

	// A replica that a move is still copying was never part of the majority.
	adding, removing := partition.Moves()
	if slices.Contains(adding, node) {
		return false
	}

	// A partition's only replica is not affected by the restart of another broker.
	brokersWithReplica := len(partition.Replicas) + len(removing)
	return brokersWithReplica > 1
}
