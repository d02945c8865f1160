package diskspace

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// slowMeasure calls meanwhile after it has measured the volume and before it returns.
type slowMeasure struct {
	vfs.FS
	meanwhile func()
}

func (s slowMeasure) Space(dir string) (vfs.Space, error) {
	defer s.meanwhile()
	return s.FS.Space(dir)
}

// A hung disk is detected only in StoreLogs, so batches must get there while a measurement hangs.
func TestBatchesPassAHungMeasurement(t *testing.T) {
	s := NewTracker(crashfs.New(1), "", 0, testReserve)
	s.Refresh()
	s.fs = slowMeasure{s.fs, func() {
		if !s.mu.TryLock() {
			t.Fatal("every batch would wait for the look")
		}
		s.mu.Unlock()
		if !s.Reserve(diskBlock, Low) {
			t.Fatal("refused")
		}
		s.Settle(diskBlock)
	}}
	if s.Refresh(); s.spent != diskBlock {
		t.Errorf("%d bytes count as written since the look", s.spent)
	}
}

func TestBatchThatNeverFitsIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crashfs.New(1)
		disk.SetFree(testReserve + 8<<20)
		s := NewTracker(disk, "", 0, testReserve)
		if s.Refresh(); s.Reserve(9<<20, Low) || !s.Refresh().Low {
			t.Fatal("the batch does not make it low")
		}
		<-time.After(time.Minute) // virtual
		if !s.Reserve(diskBlock, Low) {
			t.Errorf("small batches are still refused: %v", s.Refresh())
		}
	})
}

func TestLowLastsUntilAnOrdinaryBatchFits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batch = 300 << 10
		disk := crashfs.New(1)
		disk.SetFree(testReserve + 3*MinMargin)
		s := NewTracker(disk, "", 0, testReserve)
		s.Refresh()
		if s.Reserve(batch, Low) {
			t.Fatal("the batch fits")
		}

		time.Sleep(2 * wantedFor) // virtual
		if !s.Refresh().Low {
			t.Error("the volume has room again, although nothing was freed")
		}

		disk.SetFree(testReserve + 2*MinMargin + batch)
		if !s.Reserve(batch, Low) {
			t.Errorf("the batch is refused although it fits: %v", s.Refresh())
		}
	})
}

const testReserve = 2 << 20

func TestDefaultReserve(t *testing.T) {
	for total, want := range map[int64]int64{1 << 40: 5 << 30, 20 << 30: 1 << 30, 10 << 20: 1 << 20} {
		disk := crashfs.New(1)
		disk.SetFree(total)
		if got := NewTracker(disk, "", 0, DefaultReserve).Refresh(); got.Reserve != want || got.Low {
			t.Errorf("%+v, want a reserve of %d", got, want)
		}
	}
}
