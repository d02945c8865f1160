package nearest

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
)

// sent keeps the bodies of calls.
type sent chan []byte

func (sent) Handle(replication.Method, replication.Handler) {}

func (s sent) Call(_ context.Context, _ metadata.NodeID, _ replication.Class, _ replication.Method, body []byte) ([]byte, error) {
	s <- body
	return nil, nil
}

// start runs broker 1 in rack a; 2 and 3 are in b. The first of nodes leads the reader's partition.
func start(t *testing.T, rack string, nodes ...metadata.NodeID) (*Selector, Reader, *apitest.Partition) {
	n := apitest.NewNode(t, apitest.Options{Cluster: apitest.NewRackedCluster(t, "a", "b", "b")})
	s, topic := New(n.Router, make(sent, 10), true), n.Topic(t, "t", 1, nil, nodes...)
	go s.Run(t.Context())
	return s, Reader{PartitionID: routing.PartitionID{Topic: topic.ID}, Epoch: 5, Rack: rack, Session: &network.Session{}}, n.Cluster.Replica("t", 0)
}

func encoded(r Reader, serves byte) []byte { return append(r.Topic[:], 0, 0, 0, 0, serves) }

func TestFollowerReportsOnceAnInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r, p := start(t, "a", 2, 1, 3)
		expect := func(serves byte) {
			t.Helper()
			s.Follow(r)
			s.Follow(r)
			synctest.Wait()
			if calls := s.peers.(sent); len(calls) != 1 || string(<-calls) != string(encoded(r, serves)) {
				t.Fatalf("want one report with %d", serves)
			}
		}
		expect(1)
		apitest.Elapse(reportInterval)
		expect(1)
		p.OnProbation.Store(true)
		expect(0)
	})
}

func TestLeaderActsOnReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r, p := start(t, "b", 1, 2, 3)
		if s.receive(3, encoded(r, 1)[1:]) || s.receive(3, make([]byte, 21*(maxReports+1))) {
			t.Error("a malformed request was accepted")
		}
		if !s.receive(3, append(encoded(Reader{}, 1), encoded(r, 1)...)) || p.Expedited.Load() != 3 {
			t.Error("the follower with readers is not expedited")
		}
		s.receive(2, encoded(r, 0))
		for _, want := range []metadata.NodeID{3, 2} {
			if got, found := s.Choose(r, p); !found || got != want {
				t.Errorf("the leader chose %d, want %d", got, want)
			}
			apitest.Elapse(reportLifetime)
		}
	})
}
