package admission

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

// A budget serves in order, a LIFO one the newest first. A waiter that leaves takes nothing.
func TestBudgetOrder(t *testing.T) {
	for lifo, want := range map[bool][]int{false: {0, 1, 2}, true: {2, 1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			b := &budget{size: 100, used: 60, alwaysLIFO: lifo}
			var order []int
			for i := range want {
				go func() {
					if b.acquire(t.Context(), 60, 0, neverGiveUp) == nil {
						order = append(order, i)
						b.release(60)
					}
				}()
				synctest.Wait()
			}
			over, cancel := context.WithCancel(t.Context())
			cancel()
			if b.acquire(over, 60, 0, neverGiveUp) == nil || b.tryAcquireSpare(1) || b.tryAcquire(1) != lifo {
				t.Errorf("lifo %v: the wrong ones overtake the waiters", lifo)
			}
			b.release(b.inUse())
			synctest.Wait()
			if !slices.Equal(order, want) || b.inUse() != 0 {
				t.Errorf("lifo %v: served %v, %d are left", lifo, order, b.inUse())
			}
		})
	}
}

func TestOneAtATimeOverdrawsABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &budget{size: 100, used: 100}
		for range 3 {
			go b.grow(t.Context(), 50, neverGiveUp)
		}
		for range 3 {
			if synctest.Wait(); b.inUse() != 150 {
				t.Fatalf("%d are in use", b.inUse())
			}
			b.release(50)
		}
	})
}
