package log

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// TestReadEnd crashes at each change of the disk while a log is written and then adopted. ReadEnd
// must leave what the crash left, and say what Open then finds.
func TestReadEnd(t *testing.T) {
	for nth, crashed := 1, true; crashed; nth++ {
		disk := crashfs.New(int64(nth))
		l := create(t, smallOptions(disk.Mount()))
		crash := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() {
			disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepRandom})
		}})
		err := writeAndAdopt(l)
		crashed = crash.Fired() > 0
		crash.Remove()
		if !crashed {
			must(t, err)
		}

		o := smallOptions(disk.Mount())
		o.Identity = Identity{}
		changes := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Repeat: true, Do: func() {}})
		read, err := ReadEnd(o)
		must(t, err)
		if changes.Fired() > 0 {
			t.Fatalf("change %d: ReadEnd has changed the disk", nth)
		}

		opened, err := Open(o)
		must(t, err)
		if read != opened.End() || !crashed && read.NextOffset == 0 {
			t.Errorf("change %d: ReadEnd says %+v, and Open finds %+v", nth, read, opened.End())
		}
		must(t, opened.Close())
	}
}

// writeAndAdopt fills a few segments, closes the log and gives it to another replica.
func writeAndAdopt(l *Log) error {
	for i := range uint64(12) {
		if _, err := appendTo(l, batchOfRecords(3, 5, 300, i, 1000)); err != nil {
			_ = l.Close() // the disk has crashed
			return err
		}
	}
	if err := l.Close(); err != nil {
		return err
	}
	return Adopt(l.options, 0xbeef)
}
