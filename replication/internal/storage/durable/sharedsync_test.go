package durable

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

func TestLogsShareASyncOnlyAfterItHasSucceeded(t *testing.T) {
	for _, fails := range []bool{false, true} {
		disk := crashfs.New(1)
		testutil.Must(t, disk.MkdirAll("/log"), vfs.WriteFile(disk, "/flush", nil), vfs.PlaceFile(disk, "/log/left", nil))
		scheduled, err := vfs.Schedule(disk.Mount(), "/")
		testutil.Must(t, err)
		if fails {
			disk.Inject(crashfs.Fault{Op: crashfs.OpSync, Repeat: true})
		}

		shared := SharedSync{FS: scheduled, Flush: "/flush"}
		for i := range ownSyncs - 1 {
			if shared.BeforeOpen("/" + strconv.Itoa(i)) {
				t.Fatalf("log %d counts as synced", i)
			}
		}

		synced := shared.BeforeOpen("/log")
		if synced == fails || synced && !testutil.IsOnDisk(disk, "/log/left") {
			t.Errorf("the sync fails: %v; the log counts as synced: %v", fails, synced)
		}
		if shared.BeforeOpen("/log") {
			t.Error("it counts as synced when it is opened again")
		}
	}
}

// Another program's dirty pages can hold up a sync of the volume for minutes.
func TestStartDoesNotWaitForASlowVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crashfs.New(1)
		testutil.Must(t, disk.MkdirAll("/volume"), vfs.WriteFile(disk, "/flush", nil))
		scheduled, err := vfs.Schedule(disk.Mount(), "/volume")
		testutil.Must(t, err)
		defer scheduled.Close()
		disk.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: "/volume", Do: func() { time.Sleep(time.Minute) }})

		began := time.Now()
		shared := SharedSync{FS: scheduled, Flush: "/flush"}
		for i := range 2 * ownSyncs {
			if shared.BeforeOpen("/" + strconv.Itoa(i)) {
				t.Fatalf("log %d counts as synced after %v", i, time.Since(began))
			}
		}
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("the logs have waited for %v", waited)
		}
	})
}
