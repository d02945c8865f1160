package log

import (
	"errors"
	"syscall"
	"testing"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestReadErrorInAMend: frames that were sound at the exam do not become zeros.
func TestReadErrorInAMend(t *testing.T) {
	disk := crashfs.New(1)
	l, op := filled(t, smallOptions(disk), 3)
	must(t, applyAll(l))
	w := wardOf(t, disk, l, op.before)
	w.flip(segment.IndexName(0), 40)
	alone := Help{Quarantine: testQuarantine, Found: func(Damage) {
		disk.Inject(crashfs.Fault{Op: crashfs.OpRead, PathEnds: segment.LogName(0), Err: syscall.EIO})
	}}
	if err := errors.Join(scrub(l), l.Heal(t.Context(), alone)); !errors.Is(err, ErrChanged) {
		t.Errorf("with a read that fails: %v", err)
	}
	must(t, l.Heal(t.Context(), alone))
	w.sound()
}
