package diskspace

import (
	"testing"

	"github.com/millrace/millrace/segment/vfs/crashfs"
)

const testReserve = 2 << 20

func TestDefaultReserve(t *testing.T) {
	for total, want := range map[int64]int64{1 << 40: 5 << 30, 20 << 30: 1 << 30, 10 << 20: 1 << 20} {
		disk := crashfs.New(1)
		disk.SetFree(total)
		if got := NewTracker(disk, "", 0, DefaultReserve).Refresh(); got.Reserve != want || got.Low {
			t.Errorf("%+v, want a reserve of %d", got, want)
		}
	}
}
