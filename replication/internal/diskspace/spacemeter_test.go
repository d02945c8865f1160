package diskspace

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// slowMeasure does something between the measuring of a volume and the answer.
type slowMeasure struct {
	vfs.FS
	meanwhile func()
}

func (s slowMeasure) Space(dir string) (vfs.Space, error) {
	defer s.meanwhile()
	return s.FS.Space(dir)
}

// TestBatchesPassALookThatHangs: only in StoreLogs is a disk found to hang, and its leader relieved.
func TestBatchesPassALookThatHangs(t *testing.T) {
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
