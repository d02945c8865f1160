package archiver

import (
	"testing"

	"github.com/millrace/millrace/replication/metadata"
)

func replicasOn(nodes ...metadata.NodeID) (replicas []metadata.Replica) {
	for _, node := range nodes {
		replicas = append(replicas, metadata.Replica{Node: node})
	}
	return replicas
}

func TestReplicasWithoutTheFenceMustBeNoMajority(t *testing.T) {
	three := metadata.Partition{Replicas: replicasOn(1, 2, 3)}
	five := metadata.Partition{Replicas: replicasOn(1, 2, 3, 4, 5)}
	growing := metadata.Partition{Replicas: five.Replicas, Changed: 7}
	moving := metadata.Partition{Replicas: three.Replicas, Leaving: replicasOn(4), Changed: 7}

	for _, tt := range []struct {
		name      string
		partition metadata.Partition
		fenced    nodeSet
		unsafe    bool
	}{
		{"two of three", three, nodeSet{1: true, 2: true}, false},
		{"one of three", three, nodeSet{1: true, 4: true}, true},
		{"three of five", five, nodeSet{1: true, 2: true, 3: true}, false},
		{"two of five", five, nodeSet{1: true, 2: true}, true},
		{"three of five, which may not all vote yet", growing, nodeSet{1: true, 2: true, 3: true}, true},
		{"all but the one that leaves", moving, nodeSet{1: true, 2: true, 3: true}, false},
		{"neither that one nor another", moving, nodeSet{1: true, 2: true}, true},
	} {
		topic := &metadata.Topic{Partitions: []metadata.Partition{tt.partition}}
		if _, found := findUnfencedMajority(topic, tt.fenced); found != tt.unsafe {
			t.Errorf("%s: an unfenced majority is found: %t, want %t", tt.name, found, tt.unsafe)
		}
	}
}
