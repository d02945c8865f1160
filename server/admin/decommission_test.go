package admin

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestDecommissionUnregistersOnlyAStoppedBroker(t *testing.T) {
	withCluster(t, [][]int32{{1, 2, 3}, {1, 2, 4}}, func(t *testing.T, c *cluster, s *Service) {
		result, err := s.Decommission(t.Context(), 3, MoveOptions{})
		check(t, err)
		expect(t, result, "{[{t 0 [1 2 3] [1 2 4] true  true}] false true 0}")

		c.drained[2] = true // it may be stopped too
		result, err = s.Decommission(t.Context(), 3, MoveOptions{})
		check(t, err)
		expect(t, result, "{[] false false 0}")

		c.frozen, c.writes = []int32{3}, nil
		result, err = s.Decommission(t.Context(), 3, MoveOptions{})
		check(t, err)
		expect(t, []any{result, c.writes}, "[{[] true true 0} [cordoned 3 unregister 3]]")
	})
}

func TestDecommissionNamesTheDrainedBrokersThatWouldReturn(t *testing.T) {
	withCluster(t, [][]int32{{1, 2, 3}}, func(t *testing.T, c *cluster, s *Service) {
		c.drained[3], c.drained[4] = true, true
		_, err := s.Decommission(t.Context(), 3, MoveOptions{})
		beside, named := errors.AsType[*DrainedError](err)
		if !named || !slices.Equal(beside.Drained, []int32{4}) || !errors.Is(err, ErrTooFewBrokers) || len(c.writes) > 0 {
			t.Errorf("beside a drained broker: %v, after %v", err, c.writes)
		}

		c.cordoned = []int32{4}
		_, err = s.PlanDecommission(t.Context(), 3)
		if !errors.Is(err, ErrTooFewBrokers) || errors.As(err, new(*DrainedError)) {
			t.Errorf("beside a broker that is leaving too: %v", err)
		}
	})
}

func TestDecommissionEndsWhenItsBrokerIsUndrained(t *testing.T) {
	for name, stalled := range map[string]bool{"a move is slow": true, "the moves complete": false} {
		withCluster(t, [][]int32{{1, 2, 3}, {1, 2, 3}}, func(t *testing.T, c *cluster, s *Service) {
			c.stalled = stalled
			undrain := func(MoveProgress) {
				_, err := s.Undrain(t.Context(), 3, DrainOptions{})
				check(t, err)
			}

			_, err := s.Decommission(t.Context(), 3, MoveOptions{Progress: undrain})
			if !errors.Is(err, ErrUndrained) {
				t.Errorf("%s: it ends with %v", name, err)
			}
		})
	}
}

func TestDecommissionIsRefusedWhileAPartitionCannotMove(t *testing.T) {
	for name, row := range map[string]struct {
		replicas []int32
		leader   int32
		leaving  int32
	}{
		"the only replica":             {[]int32{4}, -1, 4},
		"one of two":                   {[]int32{4, 1}, -1, 4},
		"it is still listed as leader": {[]int32{4}, 4, 4},
		"the other one of two is down": {[]int32{4, 1}, -1, 1},
	} {
		withCluster(t, [][]int32{row.replicas}, func(t *testing.T, c *cluster, s *Service) {
			c.frozen, c.partitions[0].Leader = []int32{4}, row.leader

			_, err := s.Decommission(t.Context(), row.leaving, MoveOptions{})
			stuck, refused := errors.AsType[*LeaderlessError](err)
			if !refused || len(c.writes) > 0 {
				t.Fatalf("%s: %v, after %v", name, err, c.writes)
			}
			if !strings.HasSuffix(err.Error(), "t/0") || !strings.HasPrefix(stuck.Problem.Hint, "start broker 4") {
				t.Errorf("%s: %v, with the hint %q", name, err, stuck.Problem.Hint)
			}
		})
	}
}

func TestDecommissionIsPlannedDuringAnElection(t *testing.T) {
	withCluster(t, [][]int32{{4, 1, 2}}, func(t *testing.T, c *cluster, s *Service) {
		c.frozen, c.partitions[0].Leader = []int32{4}, -1

		moves, err := s.PlanDecommission(t.Context(), 4)
		if err != nil || len(moves) != 1 {
			t.Errorf("%+v, %v", moves, err)
		}
	})
}

func TestHealthKnowsOfAnUnfinishedDecommission(t *testing.T) {
	withCluster(t, [][]int32{{1, 2, 4}}, func(t *testing.T, c *cluster, s *Service) {
		c.drained[4], c.cordoned = true, []int32{4}
		dir := c.dirs[4]
		dir.IsCordoned = true
		c.dirs[4] = dir

		health, err := s.Health(t.Context())
		check(t, err)
		if !slices.ContainsFunc(health.Problems, func(p Problem) bool { return strings.Contains(p.Message, "decommission, which is unfinished") }) {
			t.Errorf("the problems are %v", health.Problems)
		}
	})
}
