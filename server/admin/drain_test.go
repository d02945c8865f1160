package admin

import (
	"context"
	"errors"
	"testing"
)

func TestDrainWaitsForHandover(t *testing.T) {
	withCluster(t, [][]int32{{2, 1, 3}}, func(t *testing.T, c *cluster, s *Service) {
		status, err := s.Drain(t.Context(), 2, DrainOptions{DryRun: true})
		expect(t, []any{status.Movable, err, c.writes}, "[1 <nil> []]")
		ctx, cancel := context.WithTimeout(t.Context(), pollInterval*5/2)
		defer cancel()
		if status, err := s.Drain(ctx, 2, DrainOptions{}); !errors.As(err, new(*IncompleteError)) || status.Movable != 1 {
			t.Errorf("%+v, %v", status, err)
		}
		status, err = s.Drain(t.Context(), 2, DrainOptions{Progress: func(DrainStatus) { c.partitions[0].Leader = 1 }})
		expect(t, []any{status.SafeToStop, status.Leaders, err}, "[true 0 <nil>]")
		wasDrained, err := s.Undrain(t.Context(), 2, DrainOptions{})
		expect(t, []any{wasDrained, err, c.drained}, "[true <nil> map[2:false]]")
	})
}

func TestDrainCountsVoters(t *testing.T) {
	withCluster(t, [][]int32{{1, 2, 3}, {1, 2}, {1, 4}}, func(t *testing.T, c *cluster, s *Service) {
		c.stalled, c.targets[0] = true, []int32{1, 2, 3, 4} // broker 4 has no vote before it is in sync
		for _, want := range []string{"[false true [1]]", "[false false [0 1]]"} {
			status, err := s.Drain(t.Context(), 2, DrainOptions{DryRun: true})
			check(t, err)
			var numbers []int32
			for _, p := range status.NoQuorum {
				numbers = append(numbers, p.Partition)
			}
			expect(t, []any{status.SafeToStop, status.MetadataQuorum, numbers}, want)
			c.frozen, c.partitions[0].ISR = []int32{3}, []int32{1, 2}
		}
	})
}
