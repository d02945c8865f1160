package replication

import (
	"testing"

	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestSpareThatWasRemovedComesBack: it is the first thing that somebody removes who needs space.
func TestSpareThatWasRemovedComesBack(t *testing.T) {
	s := &spareSpace{fs: crashfs.New(1), path: "/" + spareName}
	s.grow(spareLeast, spareNear)
	must(t, s.fs.Remove(s.path))
	if s.grow(spareLeast, 0); s.size.Load() != 0 {
		t.Errorf("%d bytes are counted on", s.size.Load())
	}
	s.grow(spareLeast, spareNear)
	if info, err := s.fs.Stat(s.path); err != nil || info.Size() != spareLeast {
		t.Errorf("%v, %v", info, err)
	}
}
