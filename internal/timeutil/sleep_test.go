package timeutil

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()

		for _, step := range []struct {
			name        string
			asked, took time.Duration
			goOn        bool
		}{
			{"within the context", 2 * time.Second, 2 * time.Second, true},
			{"beyond it", time.Hour, time.Second, false},
			{"no time, after its end", 0, 0, false},
		} {
			began := time.Now()
			goOn := Sleep(ctx, step.asked)
			if took := time.Since(began); goOn != step.goOn || took != step.took {
				t.Errorf("%s: %t after %v, want %t after %v", step.name, goOn, took, step.goOn, step.took)
			}
		}
	})
}
