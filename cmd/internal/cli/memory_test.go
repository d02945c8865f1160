package cli

import (
	"context"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
)

func TestHeapGrowthIsLimited(t *testing.T) {
	before := debug.SetGCPercent(100)
	defer debug.SetGCPercent(before)
	for environment, want := range map[string]int{"": heapGrowth, "200": 100} { // 100: left alone
		debug.SetGCPercent(100)
		t.Setenv("GOGC", environment)
		limitHeapGrowth()
		if got := debug.SetGCPercent(100); got != want {
			t.Errorf("GOGC=%q: the heap grows by %d%%, want %d%%", environment, got, want)
		}
	}
}

func TestIdleBrokerGivesGarbageBack(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	t.Setenv("GOGC", "")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	runtime.KeepAlive(make([]byte, before.HeapAlloc))
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*idleAfter)
		defer cancel()
		shrinkWhileIdle(ctx.Done())
	})
	if runtime.ReadMemStats(&after); after.NumForcedGC == before.NumForcedGC {
		t.Error("nothing was collected")
	}
}
