package failover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/network/transport"
)

// inQuietStorm runs f on a cluster in which no group is urgent, and whose elections take a second.
func inQuietStorm(t *testing.T, f func(*storm)) {
	synctest.Test(t, func(t *testing.T) { f(newStorm(newTestCluster(t, 3, stormGroups, true), time.Second)) })
}

// begun returns how many groups have campaigned, and whether the given one has.
func (s *storm) begun(group int32) (count int, has bool) {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	return len(s.last), !s.last[group].IsZero()
}

func TestUrgentGroupsElectBeforeQuietOnes(t *testing.T) {
	inQuietStorm(t, func(s *storm) {
		const busy, asked = stormGroups - 1, stormGroups - 2
		w := s.cluster
		for _, n := range w.nodes {
			n.detector.order.Written(transport.GroupID{Partition: busy})
		}

		w.fault(func() { w.kill(1) })
		w.pass(150 * time.Millisecond)
		if count, has := s.begun(busy); !has || count > 2*priority.WindowSize {
			t.Errorf("%d groups have campaigned; the busy one: %v", count, has)
		}

		// The broker that is asked tells the others. In its own turn the group would wait for 650 ms.
		for _, n := range w.nodes {
			n.detector.order.Request(transport.GroupID{Partition: asked})
		}
		w.pass(300 * time.Millisecond)
		if count, has := s.begun(asked); !has {
			t.Errorf("%d groups have campaigned, but not the one that a client asks for", count)
		}
		s.check(0)
	})
}

func TestGroupThatAPeerPollsAboutMovesForward(t *testing.T) {
	inQuietStorm(t, func(s *storm) {
		w := s.cluster
		polled, other := transport.GroupID{Partition: stormGroups - 1}, transport.GroupID{Partition: stormGroups}
		w.nodes[2].detector.order.Request(polled)
		w.fault(func() { w.kill(1) })
		w.pass(300 * time.Millisecond)

		groups := []transport.GroupID{other, polled}
		w.nodes[1].detector.order.Sort(groups)
		if groups[0] != polled {
			t.Error("the first choice does not know that the second one waits")
		}
	})
}

func TestFailedElectionDoesNotWaitForTheBacklog(t *testing.T) {
	inQuietStorm(t, func(s *storm) {
		s.lost[1] = true
		s.cluster.fault(func() { s.cluster.kill(1) })
		s.check(1)
		if s.elected > 1100*time.Millisecond {
			t.Errorf("the last leader was elected after %v", s.elected)
		}
	})
}

func TestGroupsWithoutAMajorityHoldUpNoOther(t *testing.T) {
	inQuietStorm(t, func(s *storm) {
		w := s.cluster
		w.mu.Lock()
		for _, r := range w.nodes[1].replicas[:stormGroups-1] {
			r.state.Voters = r.state.Voters[:2]
		}
		for _, r := range w.nodes[2].replicas[:stormGroups-1] {
			r.state.Voters = append(r.state.Voters[:1:1], r.state.Replica)
		}
		w.mu.Unlock()

		w.fault(func() { w.kill(1) })
		w.pass(150 * time.Millisecond)
		if count, has := s.begun(stormGroups - 1); !has || count != 1 {
			t.Errorf("%d groups have campaigned; the one with a majority: %v", count, has)
		}
	})
}
