package manager

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestNewReplicasStartAsFastAsTheyGetLeaders(t *testing.T) {
	for name, row := range map[string]struct {
		replicas             int
		election, stop, want time.Duration
	}{
		"few":        {2 * startStep, time.Hour, time.Hour, 0},
		"many":       {10 * startStep, time.Second - time.Millisecond, time.Hour, 4 * time.Second},
		"no leaders": {10 * startStep, time.Hour, time.Hour, maxLateSteps * stepTimeout},
		"stopped":    {10 * startStep, time.Hour, time.Second, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), row.stop)
			defer cancel()
			began, started := time.Now(), 0
			pace(ctx, make([]time.Time, row.replicas), func(step []time.Time) {
				for i := range step {
					step[i] = time.Now()
					started++
				}
			}, func(start time.Time) bool { return time.Since(start) < row.election })
			if took := time.Since(began); started != row.replicas || took != row.want {
				t.Errorf("%s: %d started in %v, want %d in %v", name, started, took, row.replicas, row.want)
			}
		})
	}
}

func TestGroupsOfOneFailedBrokerDelayNoStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, stuck := time.Now(), slices.Repeat([]bool{false, false, true}, 4*startStep)
		pace(t.Context(), stuck, func([]bool) {}, func(stuck bool) bool { return stuck })
		if took := time.Since(began); took > 0 {
			t.Errorf("the starts took %v", took)
		}
	})
}
