package transfer

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestMostReplicas(t *testing.T) {
	for name, c := range map[string]struct {
		listed  []int
		leaving leavingReplicas
		want    int
	}{
		"all alike":           {listed: []int{2, 2}, want: 2},
		"the first has fewer": {listed: []int{1, 3}, want: 3},
		"the first is moving": {listed: []int{5, 3}, leaving: leavingReplicas{"t": {0: 2}}, want: 3},
	} {
		topic := kmsg.MetadataResponseTopic{Topic: new("t")}
		for i, replicas := range c.listed {
			partition := kmsg.MetadataResponseTopicPartition{Partition: int32(i), Replicas: make([]int32, replicas)}
			topic.Partitions = append(topic.Partitions, partition)
		}

		got := mostReplicas(topic, func() leavingReplicas { return c.leaving })
		if got != c.want {
			t.Errorf("%s: got %d replicas, want %d", name, got, c.want)
		}
	}
}
