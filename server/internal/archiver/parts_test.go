package archiver

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

func TestCleanerWaitsAnHourAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newCleanerLimits()
		for i, step := range []struct{ minutes, archived, horizon, want segment.Offset }{
			{0, 5, 10, 5}, {59, 6, 20, 6}, {2, 6, 30, 10}, {59, 6, 30, 10}, {2, 6, 30, 30}, {0, 40, 0, 40}, {120, 40, 50, 40},
		} {
			time.Sleep(time.Duration(step.minutes) * time.Minute)
			if have := h.limit(replication.GroupID{}, step.archived, step.horizon); have != step.want {
				t.Errorf("step %d: got %d, want %d", i, have, step.want)
			}
		}
	})
}

func TestOffsetsAdvanceUnderSteadyTransactions(t *testing.T) {
	var id replication.GroupID
	var pending *offsets
	for round := int64(1); round < 5; round++ {
		fresh := &offsets{at: time.Unix(round, 0), ends: map[replication.GroupID]int64{id: math.MaxInt64}}
		next := &published{topics: map[string][]archive.Partition{id.Topic.String(): {{End: 10*round - 1}}}}
		var taken offsets
		if taken, pending = chooseOffsets(pending, fresh, next, map[replication.GroupID]report{id: {High: 10 * round}}); max(taken.at.Unix(), 0) != round-1 {
			t.Errorf("round %d takes the offsets of %d", round, taken.at.Unix())
		}
	}
}

type wakeCount struct{ atomic.Int64 }

func (w *wakeCount) Wake() { w.Add(1) }

func TestCacheKeepsABlockForItsFirstRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, w := newCache[int64](t.Context(), 1000), new(wakeCount)
		get := func(n int64, want error, wakes int64) {
			t.Helper()
			_, err := c.get(cacheKey{end: n}, 5000, w, func(context.Context) (int64, error) { return n, nil })
			if time.Sleep(time.Second); err != want || w.Load() != wakes {
				t.Errorf("got %v after %d downloads, want %v after %d", err, w.Load(), want, wakes)
			}
		}
		get(1, routing.ErrLoading, 1)
		get(2, routing.ErrLoading, 1)
		get(1, nil, 2)
		get(3, routing.ErrLoading, 2)
		time.Sleep(holdTime)
		get(3, nil, 3)
	})
}
