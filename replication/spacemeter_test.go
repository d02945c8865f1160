package replication

import (
	"testing"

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
	s := newNodeSpace(&Config{FS: crashfs.New(1), DiskReserve: testReserve})
	s.look()
	s.fs = slowMeasure{s.fs, func() {
		if !s.mu.TryLock() {
			t.Fatal("every batch would wait for the look")
		}
		s.mu.Unlock()
		if !s.promise(diskBlock, spaceLow) {
			t.Fatal("refused")
		}
		s.keep(diskBlock)
	}}
	if s.look(); s.spent != diskBlock {
		t.Errorf("%d bytes count as written since the look", s.spent)
	}
}
