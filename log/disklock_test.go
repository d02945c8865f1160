package log

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

func TestDiskLockIsPassedOnInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lock diskLock
		var order []int
		var all sync.WaitGroup
		if !lock.TryLock() || lock.TryLock() {
			t.Fatal("TryLock must take a free lock, and no other")
		}
		for i := range 5 {
			all.Go(func() {
				lock.Lock()
				defer lock.Unlock()
				order = append(order, i)
			})
			synctest.Wait()
		}
		lock.Unlock()
		all.Wait()
		if !slices.Equal(order, []int{0, 1, 2, 3, 4}) || !lock.TryLock() {
			t.Errorf("it was had by %v", order)
		}
	})
}

// With a sync.Mutex in the place of a diskLock this never ends, as some runs of the simulator did.
func TestTimeGoesOnWhileTheLogWaitsForItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crashfs.New(1)
		l := create(t, smallOptions(disk))
		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: ".log", Do: func() { <-time.After(time.Second) }})
		var appending sync.WaitGroup
		defer appending.Wait()
		appending.Go(func() { mustAppend(t, l, batchOfRecords(1, 1, 100, 0, 0)) })
		synctest.Wait()
		began := time.Now()
		must(t, l.Scrub(0, func(segment.Offset, int64) error { return nil }))
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("the scrubber waited %v for the append", waited)
		}
	})
}
