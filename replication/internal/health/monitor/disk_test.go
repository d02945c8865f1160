package monitor

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

// TestAProbeReachesTheDevice cuts the power after a probe. One that stayed in the cache would not time the disk.
func TestAProbeReachesTheDevice(t *testing.T) {
	disk := crashfs.New(1)
	newDiskProbe(disk.Mount(), "/").probe()

	if err := disk.SyncDir("/"); err != nil {
		t.Fatal(err)
	}
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})

	block, err := vfs.ReadFile(disk, "/"+probeName, blockBytes)
	if len(block) != blockBytes {
		t.Errorf("%d bytes are left, %v", len(block), err)
	}
}
