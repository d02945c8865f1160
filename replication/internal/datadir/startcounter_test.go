package datadir

import (
	"testing"

	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestStartThatWasUsedIsNotUsedAgain: the cluster would take an honest disk for a copy.
func TestStartThatWasUsedIsNotUsedAgain(t *testing.T) {
	disk := crashfs.New(1)
	n := onBoot(t, disk, "boot")
	testutil.Must(t, n.BecomeMember("C1", nil))
	for i, start := range []struct {
		want uint64
		used bool
	}{{2, false}, {2, true}, {3, true}, {4, false}, {4, false}} {
		disk.Crash(crashfs.CrashOptions{})
		_ = n.Close()
		if n = onBoot(t, disk, "boot"); n.Starts() != start.want {
			t.Fatalf("restart %d has the number %d, want %d", i+1, n.Starts(), start.want)
		}
		if start.used {
			testutil.Must(t, n.UseStart())
		}
	}
}
