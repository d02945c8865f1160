package diskspace

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// The spare file is the first thing that an operator who needs space removes.
func TestSpareThatWasRemovedComesBack(t *testing.T) {
	s := &spareSpace{fs: crashfs.New(1), path: "/" + spareName}
	s.grow(MinSpare, NearReserve)
	testutil.Must(t, s.fs.Remove(s.path))
	if s.grow(MinSpare, 0); s.size.Load() != 0 {
		t.Errorf("%d bytes are counted on", s.size.Load())
	}
	s.grow(MinSpare, NearReserve)
	if info, err := s.fs.Stat(s.path); err != nil || info.Size() != MinSpare {
		t.Errorf("%v, %v", info, err)
	}
}
