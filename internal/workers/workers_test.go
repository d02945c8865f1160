package workers

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// All tests run in a bubble, which fails if a goroutine is left waiting.

func TestTasksInARowShareAGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool()
		defer pool.Close()

		var done atomic.Int32
		for range 10 {
			pool.Go(func() { done.Add(1) })
			synctest.Wait()
		}

		if done.Load() != 10 || len(pool.idle) != 1 {
			t.Errorf("%d tasks ran, and %d goroutines wait", done.Load(), len(pool.idle))
		}
	})
}

func TestNoTaskWaitsForAnotherAndFewGoroutinesAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool()
		defer pool.Close()

		for range 2 { // the second burst finds waiting goroutines
			var group, started sync.WaitGroup
			started.Add(3 * maxIdle)
			for range 3 * maxIdle {
				pool.GoIn(&group, func() {
					started.Done()
					started.Wait()
				})
			}
			group.Wait()
			synctest.Wait()

			if len(pool.idle) != maxIdle {
				t.Errorf("%d goroutines wait", len(pool.idle))
			}
		}
	})
}

func TestClosedAndNilPoolsRunTasksAndKeepNothing(t *testing.T) {
	for name, pool := range map[string]*Pool{"closed": NewPool(), "nil": nil} {
		synctest.Test(t, func(t *testing.T) {
			var group sync.WaitGroup
			var done atomic.Int32
			closed := make(chan struct{})

			pool.GoIn(&group, func() {
				<-closed
				done.Add(1)
			})
			pool.Close()
			close(closed)
			pool.GoIn(&group, func() { done.Add(1) })
			group.Wait()

			if done.Load() != 2 {
				t.Errorf("%s: %d of 2 tasks ran", name, done.Load())
			}
		})
	}
}
