package routing_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/routing"
)

type countedCluster struct {
	demanded int
	*apitest.Cluster
	asked atomic.Int64
}

// Many leaderless partitions delay a response no longer than one does, and the waiter does not
// check all of them after each election.
func TestManyLeadersAreAwaitedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 300
		counted := &countedCluster{Cluster: apitest.NewCluster(t, 3)}
		router := routing.New(t.Context(), counted, nil, slog.New(slog.DiscardHandler))
		topic := counted.LeaderlessTopic(0, count)
		partitions := func() map[routing.PartitionID]segment.Term {
			all := map[routing.PartitionID]segment.Term{}
			for number := range int32(count) {
				all[routing.PartitionID{Topic: topic.ID, Partition: number}] = 0
			}
			return all
		}
		go func() { // the last one gets none
			for number := range int32(count - 1) {
				time.Sleep(time.Millisecond)
				counted.Lead("t", number, replication.LeaderInfo{Node: 2, Term: 6})
			}
		}()
		counted.asked.Store(0)
		for _, want := range []time.Duration{routing.LeaderWait, 0} {
			begin := time.Now()
			if waited := router.AwaitLeaders(t.Context(), partitions(), time.Minute, nil); waited != (want > 0) || time.Since(begin) != want {
				t.Errorf("waited %t, for %s, not %s", waited, time.Since(begin), want)
			}
		}
		if counted.demanded != count+1 {
			t.Errorf("%d partitions were demanded, want all and then the last again", counted.demanded)
		}
		if asked, most := counted.asked.Load(), int64(3*count+routing.LeaderWait/routing.LeaderPoll); asked > most {
			t.Errorf("looked at %d partitions, more than %d", asked, most)
		}
	})
}

func (c *countedCluster) Demand(groups ...replication.GroupID) { c.demanded += len(groups) }

func (c *countedCluster) Leader(topic segment.TopicID, number int32) (replication.LeaderInfo, bool) {
	c.asked.Add(1)
	return c.Cluster.Leader(topic, number)
}
