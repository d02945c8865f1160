package balancer

import (
	"maps"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

var growSoon = policies.Rebalance{Fill: true, DefaultFactor: 3, Quiet: 10 * time.Second, Bytes: 1 << 30}

// newGrownShelf returns a cluster to which brokers 2 and 3 have just been added. Broker 1 has a topic that
// was created without a number of replicas.
func newGrownShelf(t *testing.T, partitions int) (*shelf, segment.TopicID) {
	s := newRackedShelf(t, 1, growSoon, "")
	s.apply(&metadata.SetLevel{Level: metadata.SafeDefaultsLevel})
	s.apply(&metadata.ConfirmLevel{Node: 1, Incarnation: 1, Level: metadata.SafeDefaultsLevel})

	topic := &metadata.CreateTopic{Name: "t", ID: segment.NewTopicID(), DefaultReplicas: true}
	for range partitions {
		replica := metadata.Replica{Node: 1, Incarnation: uint64(datadir.NewIncarnation()), NodeIncarnation: 1}
		topic.Partitions = append(topic.Partitions, metadata.Partition{Replicas: []metadata.Replica{replica}, Automatic: true})
	}
	s.apply(topic)

	s.register(2)
	s.register(3)
	return s, topic.ID
}

// finishAll lets the planner work for a minute, in which every move ends at once.
func (s *shelf) finishAll() {
	for range 60 {
		s.check(time.Second)
		s.settle()
	}
}

func (s *shelf) expectCounts(want map[metadata.NodeID]int) {
	s.Helper()
	got := s.counts()
	maps.DeleteFunc(got, func(_ metadata.NodeID, count int) bool { return count == 0 })
	if !maps.Equal(got, want) {
		s.Errorf("the replicas by broker are %v, want %v", got, want)
	}
}

func TestTopicGrowsAFewPartitionsAtATime(t *testing.T) {
	s, _ := newGrownShelf(t, 30)
	s.none(9, "the brokers are new")

	for range 10 {
		s.check(time.Second)
	}
	s.expectCounts(map[metadata.NodeID]int{1: 30, 2: rebalanceParallel, 3: rebalanceParallel})

	s.finishAll()
	s.expectCounts(map[metadata.NodeID]int{1: 30, 2: 30, 3: 30})
	if leaders := s.state.View().PreferredLeaders(); !maps.Equal(leaders, map[metadata.NodeID]int{1: 10, 2: 10, 3: 10}) {
		t.Errorf("the preferred leaders by broker are %v", leaders)
	}
}

func TestGrowthFillsNoVolume(t *testing.T) {
	s, _ := newGrownShelf(t, 4)
	s.partitionBytes = 10 << 20
	s.foreign[3] = 55 << 20

	s.finishAll()
	s.expectCounts(map[metadata.NodeID]int{1: 4, 2: 4, 3: 2})

	s.foreign[3] = 0
	s.finishAll()
	s.expectCounts(map[metadata.NodeID]int{1: 4, 2: 4, 3: 4})
}

func TestGrowthWaitsForAnImpairedBroker(t *testing.T) {
	s, _ := newGrownShelf(t, 2)
	s.impaired = 3
	s.finishAll()
	s.expectCounts(map[metadata.NodeID]int{1: 2, 2: 2})

	s.impaired = 0
	s.finishAll()
	s.expectCounts(map[metadata.NodeID]int{1: 2, 2: 2, 3: 2})
}

func TestChosenNumberEndsTheGrowthOfAllPartitions(t *testing.T) {
	s, id := newGrownShelf(t, 3)
	topic, _ := s.state.View().Topic(id)
	change := s.state.View().Relocate(topic, 0, []metadata.NodeID{1}, nil)
	change.ChoosesNumber = true
	s.apply(change)

	s.finishAll()
	s.expectCounts(map[metadata.NodeID]int{1: 1, 2: 1, 3: 1})
}
