package manager

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// Every directory is scanned once per cycle, and no scan checks many.
func TestEveryReplicaHasItsTurn(t *testing.T) {
	const turns = 20
	for name, group := range map[string]func(i int) transport.GroupID{
		"one topic": func(i int) transport.GroupID {
			return transport.GroupID{Topic: segment.TopicID{7}, Partition: int32(i)}
		},
		"many topics": func(int) transport.GroupID { return transport.GroupID{Topic: segment.NewTopicID()} },
	} {
		perScan := make([]int, turns)
		for i := range 10_000 {
			g, times := group(i), 0
			for turn := range turns {
				if hasTurn(g, turn+3, turns) {
					times++
					perScan[turn]++
				}
			}
			if times != 1 {
				t.Fatalf("%s: %v has %d turns", name, g, times)
			}
		}
		if most := slices.Max(perScan); most > 2*idlePerScan {
			t.Errorf("%s: one scan checks %d replicas", name, most)
		}
	}
}
