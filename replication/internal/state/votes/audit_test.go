package votes

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

func TestAudit(t *testing.T) {
	const path = "/votes.log"
	findings := func(disk vfs.FS) []segment.Finding {
		found, _ := Audit(disk, path)
		return found.Findings
	}
	_, rounds := threeRounds()
	for name, c := range map[string]struct {
		round int
		spoil func(round []byte)
		want  segment.FindingKind
	}{
		"in the middle":     {rounds[1], func(b []byte) { b[roundHeaderSize] ^= 1 }, segment.FindingCorrupt},
		"in the last round": {rounds[2], func(b []byte) { b[roundHeaderSize] ^= 1 }, segment.FindingUncertain},
		"a sector lacks":    {rounds[2], func(b []byte) { clear(b[:sectorSize]); b[sectorSize] = 1 }, segment.FindingUnfinished},
	} {
		disk := crashfs.New(1)
		data, _ := threeRounds()
		c.spoil(data[c.round:])
		must(t, vfs.WriteFile(disk, path, data))
		if f := findings(disk); len(f) != 1 || f[0].Kind != c.want || f[0].Position != int64(c.round) {
			t.Errorf("%s: %+v", name, f)
		}
		data, _ = threeRounds()
		disk.Inject(crashfs.Fault{Op: crashfs.OpOpen, PathContains: path, Nth: 2, Do: func() { must(t, vfs.WriteFile(disk, path, data)) }})
		if f := findings(disk); len(f) > 0 {
			t.Errorf("%s, while it was written: %+v", name, f)
		}
	}
}
