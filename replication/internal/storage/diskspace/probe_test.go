package diskspace

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// roomyVolume returns a volume with much free space, and its tracker.
func roomyVolume(t *testing.T) (*crashfs.FS, *Tracker) {
	disk := crashfs.New(1)
	disk.SetFree(100 << 20)
	if err := disk.MkdirAll("/data/topics"); err != nil {
		t.Fatal(err)
	}

	tracker := NewTracker(disk, "/data", 1, DefaultReserve)
	tracker.Refresh()
	return disk, tracker
}

func TestVolumeThatRefusesWritesIsFull(t *testing.T) {
	for name, tt := range map[string]struct {
		refused crashfs.Op
		fail    func(*Tracker, vfs.FS)
	}{
		"no inode for a segment": {crashfs.OpCreate, func(s *Tracker, disk vfs.FS) { _, _ = s.LimitFS(disk).Create("/data/topics/0.log") }},
		"no inode for a replica": {crashfs.OpMkdir, func(s *Tracker, disk vfs.FS) { _ = s.LimitFS(disk).MkdirAll("/data/topics/t") }},
		"over a quota":           {crashfs.OpWrite, func(s *Tracker, _ vfs.FS) { s.NoteFailure(vfs.ErrNoSpace) }},
	} {
		t.Run(name, func(t *testing.T) {
			disk, tracker := roomyVolume(t)
			fault := disk.Inject(crashfs.Fault{Op: tt.refused, Repeat: true, Err: vfs.ErrNoSpace})
			tt.fail(tracker, disk)

			// The volume stays full without another failed write.
			for range 2 {
				tracker.Probe()
				usage := tracker.Last()
				if tracker.Level() != Full || usage.Advice != refusalAdvice || !strings.Contains(usage.String(), "refuses writes") {
					t.Fatalf("while writes fail: level %d, %#v", tracker.Level(), usage)
				}
			}
			if err := tracker.NoSpaceError(); !strings.Contains(err.Error(), "inodes") {
				t.Errorf("a producer is told: %v", err)
			}

			fault.Remove()
			tracker.Probe()
			if usage := tracker.Last(); usage.Short || usage.Refusal != "" {
				t.Errorf("after the limit was raised: %#v", usage)
			}
			if _, err := disk.Stat("/data/" + probeName); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the probe's files are left: %v", err)
			}
		})
	}
}

func TestOtherFailuresAreNoRefusal(t *testing.T) {
	for name, tt := range map[string]struct {
		free int64
		err  error
	}{
		"out of descriptors": {100 << 20, fmt.Errorf("%w: %w", vfs.ErrNoSpace, syscall.EMFILE)},
		"out of bytes":       {0, vfs.ErrNoSpace},
	} {
		t.Run(name, func(t *testing.T) {
			disk, tracker := roomyVolume(t)
			disk.SetFree(tt.free)
			disk.Inject(crashfs.Fault{Op: crashfs.OpCreate, Repeat: true, Err: tt.err})

			tracker.NoteFailure(vfs.ErrNoSpace)
			tracker.Probe()
			if usage := tracker.Last(); usage.Refusal != "" {
				t.Errorf("%#v", usage)
			}
		})
	}
}
