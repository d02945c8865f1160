package log

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// TestNewerFileIsNoDamage: whoever meets one says so, and leaves it.
func TestNewerFileIsNoDamage(t *testing.T) {
	newer := segment.Wrap(segment.NewestFormat+1, make([]byte, 16)) // also the preamble of an index
	for _, name := range []string{manifestName, checkpointName, segment.HeaderName(0), segment.IndexName(0)} {
		disk, _ := toRepair(t)
		l, path := open(t, smallOptions(disk)), filepath.Join(testDir, name)
		must(t, vfs.WriteFile(disk, path, newer))
		s, _ := l.Read(3, 9, 1, true)
		s.Release()
		err := l.Scrub(0, func(segment.Offset, int64) error { return nil })
		found, _ := Audit(t.Context(), smallOptions(disk))
		if now, _ := vfs.ReadFile(disk, path, 1<<20); !errors.Is(err, segment.ErrNewerFormat) || l.Health().Files > 0 || !bytes.Equal(now, newer) ||
			!slices.ContainsFunc(found.Findings, func(f segment.Finding) bool { return f.Kind == segment.FindingNewer }) {
			t.Errorf("%s: %v, %+v, %+v", name, err, l.Health(), found)
		}
		must(t, l.Close())
	}
}
