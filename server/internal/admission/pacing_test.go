package admission

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The memory of evicted clients goes to many waiters at once. They must not all use it at once,
// however short their wait was. Memory of clients that finished delays no waiter.
func TestWaitersArePacedAfterAnEviction(t *testing.T) {
	for stalled, want := range map[bool]time.Duration{false: 0, true: 3 * mediumPause} {
		synctest.Test(t, func(t *testing.T) {
			m := New(16<<20, 16)
			b := &m.budgets[ResponsePool][untrusted]
			b.charge(b.size)
			var waiters sync.WaitGroup
			for range 4 {
				waiters.Go(func() {
					c := m.NewClaim(new(Account), ResponsePool)
					if err := c.ReservePaced(t.Context(), 1<<16); err != nil {
						t.Error(err)
					}
				})
			}
			<-time.After(time.Millisecond)
			if synctest.Wait(); stalled {
				b.shouldEvict()
			}
			began := time.Now()
			b.release(b.size)
			if waiters.Wait(); time.Since(began) != want {
				t.Errorf("stalled %t: the last went on after %s, want %s", stalled, time.Since(began), want)
			}
		})
	}
}
