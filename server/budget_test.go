package server

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func neverGiveUp(bool, time.Duration) error { return nil }

// A budget serves in order, a wary one the last first; who leaves the queue takes nothing.
func TestBudgetOrder(t *testing.T) {
	for trial, want := range map[bool][]int{false: {0, 1, 2}, true: {2, 1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			b := &budget{size: 100, used: 60, trial: trial}
			var order []int
			for i := range want {
				go func() {
					if b.take(t.Context(), 60, 0, neverGiveUp) == nil {
						order = append(order, i)
						b.give(60)
					}
				}()
				synctest.Wait()
			}
			over, cancel := context.WithCancel(t.Context())
			cancel()
			if b.take(over, 60, 0, neverGiveUp) == nil || b.trySpare(1) || b.tryTake(1) != trial {
				t.Errorf("trial %v: the wrong ones overtake those who wait", trial)
			}
			b.give(b.inUse())
			synctest.Wait()
			if !slices.Equal(order, want) || b.inUse() != 0 {
				t.Errorf("trial %v: served %v, %d are left", trial, order, b.inUse())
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
			b.give(50)
		}
	})
}

// The memory of stalled clients goes to many at once, who do not all use it at once, however
// short their wait was. That of clients who got done holds nobody up.
func TestHeirsOfStalledClientsTakeTurns(t *testing.T) {
	for stalled, want := range map[bool]time.Duration{false: 0, true: 3 * middleTurn} {
		synctest.Test(t, func(t *testing.T) {
			m := newMemory(16<<20, 16)
			b := &m.budgets[forAnswers][onTrial]
			b.charge(b.size)
			var heirs sync.WaitGroup
			for range 4 {
				heirs.Go(func() {
					c := m.claim(new(account), forAnswers)
					if err := c.await(t.Context(), 1<<16); err != nil {
						t.Error(err)
					}
				})
			}
			if elapse(time.Millisecond); stalled {
				b.ousts()
			}
			began := time.Now()
			b.give(b.size)
			if heirs.Wait(); time.Since(began) != want {
				t.Errorf("stalled %t: the last went on after %s, want %s", stalled, time.Since(began), want)
			}
		})
	}
}
