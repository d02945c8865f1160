package balancer

import (
	"testing"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// requireMovesTo requires that each of the brokers receives so many moves now.
func (s *shelf) requireMovesTo(want int, nodes ...metadata.NodeID) {
	s.Helper()
	for _, node := range nodes {
		got := s.r.load(newBroker, movesTo(node)).moves
		if got != want {
			s.Errorf("broker %d receives %d moves, want %d", node, got, want)
		}
	}
}

func TestEachBrokerReceivesItsOwnMoves(t *testing.T) {
	settings := repairSoon
	settings.Fill = false
	s := newShelf(t, 6, settings)
	s.create("t", 60, 1, 2, 3)

	s.down[2] = true
	s.checkFor(30)
	s.requireMovesTo(rebalanceParallel, 4, 5, 6)

	for range 10 {
		s.settle()
		s.checkFor(1)
	}
	for node := metadata.NodeID(4); node <= 6; node++ {
		s.requireReplicas(node, 20)
	}
}

func TestNewBrokersAreFilledSideBySide(t *testing.T) {
	s := newShelf(t, 3, fillSoon)
	s.create("t", 60, 1, 2, 3)
	s.register(4)
	s.register(5)

	s.checkFor(30)
	s.requireMovesTo(rebalanceParallel, 4, 5)
}

func TestByteBudgetOfEachBroker(t *testing.T) {
	moveTo := func(node metadata.NodeID, bytes int64) replicaMove {
		return replicaMove{cause: goneBroker, adding: []metadata.NodeID{node}, bytes: bytes}
	}
	r := planner{
		Rebalance: policies.Rebalance{Bytes: 100, BytesPerBroker: true},
		inFlight:  map[transport.GroupID]replicaMove{{}: moveTo(4, 500)},
	}

	if r.fits(moveTo(4, 1)) {
		t.Error("a move begins beside one that exceeds its broker's budget")
	}
	if !r.fits(moveTo(5, 500)) {
		t.Error("a move waits for one to another broker")
	}

	r.BytesPerBroker = false
	if r.fits(moveTo(5, 1)) {
		t.Error("a move exceeds the budget of the whole cluster")
	}
}
